// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fakecluster

import (
	"context"
	"errors"
	"io"
	"path"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/mux"
)

// method is a method of the API.
type method struct {
	protoreflect.MethodDescriptor

	path              string
	request, response protoreflect.MessageType
}

// methodAt returns the method at a path such as /hawser.v1.State/Save. It panics if there is none.
func methodAt(path string) method {
	found, _ := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(strings.Replace(path[1:], "/", ".", 1)))
	m := method{MethodDescriptor: found.(protoreflect.MethodDescriptor), path: path}
	m.request, _ = protoregistry.GlobalTypes.FindMessageByName(m.Input().FullName())
	m.response, _ = protoregistry.GlobalTypes.FindMessageByName(m.Output().FullName())
	return m
}

// requests keeps the requests of a call, so that a fault and each execution see all of them.
type requests struct {
	received []proto.Message
	more     func() (proto.Message, error) // receives the next request; nil unless the call has a stream of requests
}

func (r *requests) receive() (any, error) {
	request, err := r.more()
	if err != nil {
		return nil, err
	}
	r.received = append(r.received, request)
	return request, nil
}

// all yields every request of the call, including those that were already received. If the request
// stream fails, all yields its error last.
func (r *requests) all(yield func(proto.Message, error) bool) {
	for i := 0; i < len(r.received) || r.more != nil; i++ {
		if i == len(r.received) {
			if _, err := r.receive(); err != nil {
				if !errors.Is(err, io.EOF) {
					yield(nil, err)
				}
				return
			}
		}
		if !yield(r.received[i], nil) {
			return
		}
	}
}

func (c *Cluster) currentFault() Fault {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.fault
}

// call passes a call to the current fault, or executes it if no fault is set.
func (n *node) call(ctx context.Context, m method, in *requests) (any, error) {
	call := Call{Node: n.index, Method: path.Base(m.path), Request: in.received[0]}
	call.Execute = func() (any, error) {
		responses, err := n.execute(ctx, m, in)
		switch {
		case m.IsStreamingServer():
			return responses, err
		case err != nil:
			return nil, err
		}
		return responses[0], nil
	}
	if in.more != nil {
		call.Receive = in.receive
	}
	fault := n.cluster.currentFault()
	if fault == nil || call.Method == "Status" || call.Method == "Check" { // clients send these to test a connection
		fault = Pass
	}
	return fault(ctx, call)
}

// serveDirect serves a call that is not multiplexed.
func (n *node) serveDirect(_ any, stream grpc.ServerStream) error {
	path, _ := grpc.MethodFromServerStream(stream)
	m := methodAt(path)
	in := &requests{more: func() (proto.Message, error) {
		request := m.request.New().Interface()
		return request, stream.RecvMsg(request)
	}}
	if _, err := in.receive(); err != nil {
		return err
	}
	if !m.IsStreamingClient() {
		in.more = nil
	}
	return n.respond(stream, m, in)
}

// respond sends the fault's responses.
func (n *node) respond(stream grpc.ServerStream, m method, in *requests) error {
	resp, err := n.call(stream.Context(), m, in)
	var out Slow
	switch resp := resp.(type) {
	case nil:
	case Messages:
		out.Messages = resp
	case Slow:
		out = resp
	default:
		out.Messages = Messages{resp}
	}
	for _, message := range out.Messages {
		select {
		case <-time.After(out.Pause): // fires immediately for a zero pause
		case <-stream.Context().Done():
			return stream.Context().Err()
		}
		if err := stream.SendMsg(message); err != nil {
			return err
		}
	}
	return err
}

// muxService serves multiplexed calls and admits all of them.
type muxService struct {
	hawserv1.UnimplementedStateServer

	node *node
}

func (n *node) newExchange() *mux.Server {
	state := hawserv1.State_ServiceDesc
	state.Methods = nil
	for _, unary := range hawserv1.State_ServiceDesc.Methods {
		m := methodAt("/" + state.ServiceName + "/" + unary.MethodName)
		unary.Handler = func(_ any, ctx context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
			request := m.request.New().Interface()
			if err := decode(request); err != nil {
				return nil, err
			}
			return n.call(ctx, m, &requests{received: []proto.Message{request}})
		}
		state.Methods = append(state.Methods, unary)
	}
	server := mux.NewServer(muxService{}, func(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		return handle(ctx, request)
	})
	server.RegisterService(&state, muxService{node: n})
	return server
}

// Restore implements hawserv1.StateServer.
func (c muxService) Restore(r *hawserv1.RestoreRequest, stream grpc.ServerStreamingServer[hawserv1.RestoreResponse]) error {
	if cluster := c.node.cluster; cluster.currentFault() != nil && !cluster.MultiplexRestores {
		return status.Error(codes.Unimplemented, "call alone")
	}
	return c.node.respond(stream, methodAt(hawserv1.State_Restore_FullMethodName), &requests{received: []proto.Message{r}})
}

// Begin implements mux.Admission.
func (muxService) Begin(context.Context, string) error { return nil }

// End implements mux.Admission.
func (muxService) End(context.Context, string) {}
