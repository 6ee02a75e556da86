// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package repotest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	hawserpb "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/cluster/peer/peerpb"
	"github.com/hawserdb/hawser/internal/testutil/compat"
)

// Claim: clients and nodes of the previous release can communicate with those of this version.
// Method: compare one line for each field, enum value and call in the generated code.
func TestReleased_Protocol(t *testing.T) {
	var lines []string
	for _, name := range []protoreflect.FullName{hawserpb.File_hawser_v1_types_proto.Package(), peerpb.File_peer_proto.Package()} {
		protoregistry.GlobalFiles.RangeFilesByPackage(name, func(f protoreflect.FileDescriptor) bool {
			lines = append(lines, listProtocol(f)...)
			return true
		})
	}
	compat.Wire(t, "proto.txt", lines)
}

// Claim: removed or changed fields, enum values and calls are reported, and additions are not.
func TestReleased_ProtocolFindsBreaks(t *testing.T) {
	file := func(change func(*descriptorpb.FileDescriptorProto)) []string {
		f := &descriptorpb.FileDescriptorProto{
			Name: new("t.proto"), Package: new("t"), Syntax: new("proto3"),
			MessageType: []*descriptorpb.DescriptorProto{{Name: new("M"), Field: []*descriptorpb.FieldDescriptorProto{
				{Name: new("a"), Number: new(int32(1)), Type: descriptorpb.FieldDescriptorProto_TYPE_STRING.Enum(), Label: descriptorpb.FieldDescriptorProto_LABEL_OPTIONAL.Enum()},
			}}},
			EnumType: []*descriptorpb.EnumDescriptorProto{{Name: new("E"), Value: []*descriptorpb.EnumValueDescriptorProto{{Name: new("E_0"), Number: new(int32(0))}}}},
			Service: []*descriptorpb.ServiceDescriptorProto{{Name: new("S"), Method: []*descriptorpb.MethodDescriptorProto{
				{Name: new("Get"), InputType: new(".t.M"), OutputType: new(".t.M")},
			}}},
		}
		change(f)
		d, err := protodesc.NewFile(f, nil)
		if err != nil {
			t.Fatal(err)
		}
		return listProtocol(d)
	}
	was := []byte(strings.Join(file(func(*descriptorpb.FileDescriptorProto) {}), "\n") + "\n")
	for name, tc := range map[string]struct {
		change func(*descriptorpb.FileDescriptorProto)
		want   int
	}{
		"a new field": {func(f *descriptorpb.FileDescriptorProto) {
			b := proto.Clone(f.MessageType[0].Field[0]).(*descriptorpb.FieldDescriptorProto)
			b.Name, b.Number = new("b"), new(int32(2))
			f.MessageType[0].Field = append(f.MessageType[0].Field, b)
		}, 0},
		"a removed field": {func(f *descriptorpb.FileDescriptorProto) { f.MessageType[0].Field = nil }, 1},
		"another number":  {func(f *descriptorpb.FileDescriptorProto) { f.MessageType[0].Field[0].Number = new(int32(2)) }, 1},
		"another type": {func(f *descriptorpb.FileDescriptorProto) {
			f.MessageType[0].Field[0].Type = descriptorpb.FieldDescriptorProto_TYPE_BYTES.Enum()
		}, 1},
		"another value":  {func(f *descriptorpb.FileDescriptorProto) { f.EnumType[0].Value[0].Name = new("E_1") }, 1},
		"now it streams": {func(f *descriptorpb.FileDescriptorProto) { f.Service[0].Method[0].ServerStreaming = new(true) }, 1},
	} {
		if missing := compat.Missing(was, file(tc.change)); len(missing) != tc.want {
			t.Errorf("%s: %q is missing, want %d lines", name, missing, tc.want)
		}
	}
}

// listProtocol returns one line for each element of the protocol that a client or node relies on.
func listProtocol(f protoreflect.FileDescriptor) []string {
	lines := listMessages(f.Messages(), f.Enums())
	for i := range f.Services().Len() {
		methods := f.Services().Get(i).Methods()
		for j := range methods.Len() {
			m := methods.Get(j)
			lines = append(lines, fmt.Sprintf("rpc %s takes %s%s returns %s%s", m.FullName(),
				streams(m.IsStreamingClient()), m.Input().FullName(), streams(m.IsStreamingServer()), m.Output().FullName()))
		}
	}
	return lines
}

func streams(yes bool) string {
	if yes {
		return "a stream of "
	}
	return ""
}

func listMessages(messages protoreflect.MessageDescriptors, enums protoreflect.EnumDescriptors) []string {
	var lines []string
	for i := range enums.Len() {
		values := enums.Get(i).Values()
		for j := range values.Len() {
			lines = append(lines, fmt.Sprintf("value %s.%s = %d", enums.Get(i).FullName(), values.Get(j).Name(), values.Get(j).Number()))
		}
	}
	for i := range messages.Len() {
		m := messages.Get(i)
		lines = append(lines, "message "+string(m.FullName()))
		for j := range m.Fields().Len() {
			lines = append(lines, listField(m.Fields().Get(j)))
		}
		lines = slices.Concat(lines, listMessages(m.Messages(), m.Enums()))
	}
	return lines
}

func listField(f protoreflect.FieldDescriptor) string {
	of, one := f.Kind().String(), ""
	switch {
	case f.Message() != nil:
		of = string(f.Message().FullName())
	case f.Enum() != nil:
		of = string(f.Enum().FullName())
	}
	if f.HasOptionalKeyword() {
		of = "optional " + of
	} else if f.ContainingOneof() != nil {
		one = " one of " + string(f.ContainingOneof().Name())
	}
	return fmt.Sprintf("field %s = %d %s %s%s", f.FullName(), f.Number(), f.Cardinality(), of, one)
}
