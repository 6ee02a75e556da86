// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/openai/openai-go/v3"
	"github.com/openai/openai-go/v3/option"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/examples/internal/fleet"
)

// loop is one conversation with the guide's loop or the example's, in the test's process.
type loop struct {
	*provider
	*world

	name     string
	isGuide  bool
	log      fleet.Process
	payments atomic.Int32
}

func (l *loop) pay() string { return fmt.Sprintf("Payment %d.", l.payments.Add(1)) }

func (l *loop) runTool(_ context.Context, name, _, _ string) (string, error) {
	if name != "refund" {
		return "There is no such tool.", nil
	}
	return l.pay(), nil
}

// startLoop serves a loop until the test ends. Its tool refund pays at every call.
func startLoop(t *testing.T, c *client.Client, isGuide bool) *loop {
	t.Helper()
	l := &loop{provider: &provider{}, world: &world{t: t, client: c}, isGuide: isGuide, name: "customers/" + t.Name() + "/ada"}
	previous := slog.Default()
	slog.SetDefault(slog.New(slog.NewTextHandler(&l.log, nil)))
	t.Cleanup(func() { slog.SetDefault(previous) })
	model := httptest.NewServer(l.provider)
	t.Cleanup(model.Close)
	llm := openai.NewClient(option.WithBaseURL(model.URL), option.WithAPIKey("test"), option.WithMaxRetries(0))
	var serving sync.WaitGroup
	if isGuide {
		l.name = "chat/" + t.Name()
		serving.Go(func() { guideSample(t.Context(), c, llm, "scripted", nil, l.runTool) })
	} else {
		a := &assistant{llm: llm, model: "scripted", tools: l.startShop()}
		serving.Go(func() {
			agent.Serve(t.Context(), c, agent.Service[conversation]{Prefix: "customers/" + t.Name()}, a.step)
		})
	}
	t.Cleanup(serving.Wait)
	l.customer = c.Agent(l.name)
	return l
}

func (l *loop) startShop() *toolbox {
	shop := mcp.NewServer(&mcp.Implementation{Name: "shop", Version: "1"}, nil)
	mcp.AddTool(shop, &mcp.Tool{Name: "refund"}, func(context.Context, *mcp.CallToolRequest, refundArgs) (*mcp.CallToolResult, any, error) {
		return textResult("%s", l.pay()), nil, nil
	})
	server := httptest.NewServer(handlerOf(shop))
	l.t.Cleanup(server.Close)
	tools, err := listTools(l.t.Context(), server.URL)
	check(l.t, err)
	return tools
}

// ask sends a request, and returns its answer.
func (l *loop) ask(question string) string {
	l.t.Helper()
	if !l.isGuide {
		return l.exchange(request{rand.Text(), question})
	}
	ctx, cancel := context.WithTimeout(l.t.Context(), 2*time.Minute)
	defer cancel()
	answer, err := chat(ctx, l.client, l.name, question)
	check(l.t, err)
	return answer
}

// expect plays a script, and checks the answer to a request.
func (l *loop) expect(question, want string, script ...response) {
	l.t.Helper()
	l.play(script...)
	if got := l.ask(question); got != want {
		l.t.Fatalf("%.20s: got the answer %.200q, want %.200q; the log:\n%s", question, got, want, l.log.Output())
	}
}

// expectHistory checks whether the model's last input has a text.
func (l *loop) expectHistory(part string, want bool) {
	l.t.Helper()
	if got := l.lastHistory(); strings.Contains(got, part) != want {
		l.t.Errorf("the model got %s; want %s in it: %t", got, part, want)
	}
}

func (l *loop) expectPayments(want int32) {
	l.t.Helper()
	if got := l.payments.Load(); got != want {
		l.t.Errorf("got %d payments, want %d", got, want)
	}
}

func (l *loop) expectLog(part string, want bool) {
	l.t.Helper()
	if got := l.log.Output(); strings.Contains(got, part) != want {
		l.t.Errorf("got the log %q; want %q in it: %t", got, part, want)
	}
}

const order = `{"order":17}`

// testLoops runs both loops against the responses of real providers.
func testLoops(t *testing.T, c *client.Client) {
	t.Helper()
	var approving sync.WaitGroup
	t.Cleanup(approving.Wait)
	approving.Go(func() {
		agent.Run(t.Context(), c, agent.Config[struct{}]{Name: manager}, func(ctx context.Context, turn *agent.Turn[struct{}]) error {
			question, err := turn.Message(ctx)
			turn.Answer(question, []byte("yes"))
			return err
		})
	})
	until(t, "the manager", func() bool {
		holding, err := c.Agent(manager).Owner(t.Context())
		return err == nil && len(holding.Holders) > 0
	})
	for name, test := range map[string]func(*loop){
		"signed": testSigned, "empty": testEmpty, "cut-call": testCutCall, "full": testFull, "almost-full": testAlmostFull,
		"refused": testRefused, "proxy": testProxyRefusal, "outage": testOutage, "no-id": testWithoutID, "long": testLongAnswer,
	} {
		t.Run("guide-"+name, func(t *testing.T) { test(startLoop(t, c, true)) })
		t.Run("example-"+name, func(t *testing.T) { test(startLoop(t, c, false)) })
	}
}

// Claim: signatures and reasoning return to the model, also after a restore, and nothing is logged.
func testSigned(l *loop) {
	const call = `"id":"1","type":"function","extra_content":{"signature":"opaque"},"function":{"name":"refund","arguments":`
	l.expect("Pay", "re: Payment 1.", response{
		deltas: []string{
			`{"role":"assistant","reasoning_content":"I should "}`,
			`{"role":"assistant","reasoning_content":"pay.","tool_calls":[{"index":0,` + call + `"{\"order\":"}}]}`,
			`{"tool_calls":[{"index":0,"type":"function","function":{"arguments":"17}"}}]}`,
		},
		whole: `{"role":"assistant","reasoning_content":"I should pay.","tool_calls":[{` + call + quote(order) + `}}]}`,
	})
	l.expectHistory(`"extra_content":{"signature":"opaque"}`, true)
	l.expect("Thanks", "re: Thanks")
	l.expectHistory(`"extra_content":{"signature":"opaque"}`, true)
	l.expectHistory(`"reasoning_content":"I should pay."`, true)
	l.expectLog("WARN", false)
}

// Claim: an empty reply ends only its request.
func testEmpty(l *loop) {
	declines := response{deltas: []string{`{"role":"assistant","refusal":"not allowed"}`}}
	for _, empty := range []response{{}, {status: 200, body: "null"}, text(""), declines} {
		l.expect("Forbidden", apology, empty)
	}
	l.expectLog("not allowed", true)
	l.expect("Hello", "re: Hello")
	l.expectHistory("Forbidden", false)
}

// Claim: the log shows the reason of a refusal that is not JSON.
func testProxyRefusal(l *loop) {
	l.expect("Hello", apology, response{status: 413, body: "the proxy allows 1 MB"})
	l.expectLog("the proxy allows 1 MB", true)
}

// Claim: a tool call with cut arguments is not run, and does not block the conversation.
func testCutCall(l *loop) {
	l.play(refund(`{"order":`).cut())
	l.ask("Pay")
	l.expect("Hello", "re: Hello")
	l.expectPayments(0)
}

// Claim: a full context removes only as many whole requests as necessary. An oversized request removes none.
func testFull(l *loop) {
	l.expect("First"+long(900), "re: Payment 1.", refund(order))
	l.expect("Second"+long(900), "Yes.", text("Yes."))
	l.expect(long(contextSize+1), apology)
	l.expect("Third", "re: Third")
	l.expectHistory("First", true)
	l.expect("Fourth"+long(900), "re: Payment 2.", refund(order), failure(503, "unavailable_error"))
	l.expectHistory("First", false)
	l.expectHistory("Payment 1.", false)
	l.expectHistory("Second", true)
	l.expectPayments(2)
	l.expectLog(" field=", false)
}

// Claim: a history that fits, but leaves no space for a reply, does not end the conversation.
func testAlmostFull(l *loop) {
	l.expect(long(contextSize-12), "Yes.", text("Yes."))
	l.expect("Hello", apology)
	l.expect("Hello", "re: Hello")
}

// Claim: a refusal is logged with its reason. The answer and the history keep a payment.
func testRefused(l *loop) {
	l.expect("Forbidden", apology, failure(400, "invalid_request_error"))
	l.expectLog("the reason", true)
	l.expect("Large", apology, response{status: 413, body: "<html>too large</html>"})
	l.expect("Unknown", apology, response{status: 404, body: `{"error":"no such model"}`})
	l.expectLog("no such model", true)
	l.expect("Pay", apology+" Already done: Payment 1.", refund(order), failure(400, "invalid_request_error"))
	l.expect("Hello", "re: Hello")
	l.expectHistory("Forbidden", false)
	l.expectHistory(`"tool_calls"`, true)
	l.expectLog(" field=", false)
	for effect, err := range l.customer.Effects(l.t.Context()) {
		check(l.t, err)
		if effect.State == hawser.EffectOpen {
			l.t.Errorf("the effect %s is still open", effect.ID)
		}
	}
}

// Claim: a request survives a wrong key, a rate limit and an outage, and pays once.
func testOutage(l *loop) {
	for i, status := range []int{401, 403, 429, 501} {
		l.expect("Pay", fmt.Sprintf("re: Payment %d.", i+1), refund(order), response{status: status, body: `{"error":"not now"}`})
	}
}

// Claim: a request without an id is rejected, because it would get the recorded replies of another.
func testWithoutID(l *loop) {
	l.sendInvalid(request{Text: "Anonymous"})
	for event, err := range l.customer.FollowStream(l.t.Context()) {
		check(l.t, err)
		if !strings.Contains(string(event.Value), "A request needs") {
			l.t.Errorf("got the answer %s, want a rejection", event.Value)
		}
		break
	}
	l.expect("Hello", "re: Hello")
	l.expectHistory("Anonymous", false)
}

// Claim: an answer may exceed the size of a streamed value.
func testLongAnswer(l *loop) {
	answer := long(hawser.MaxStreamValue + 1)
	l.expect("Write", answer, text(answer))
}
