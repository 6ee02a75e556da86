// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package sdktest

import (
	"testing"

	"github.com/google/uuid"
	"github.com/shopspring/decimal"
	"google.golang.org/genai"
)

// Claim: decimals and UUIDs survive an effect, also where their JSON has another form than the value.
func TestEffect_DecimalsAndUUIDs(t *testing.T) {
	type payment struct {
		ID      uuid.UUID
		Parent  uuid.NullUUID
		Amounts map[uuid.UUID]decimal.Decimal
		Fee     decimal.NullDecimal
		Extra   any
	}
	for _, text := range []string{"0", "0.00", "1.50", "-1e30", "12345678901234567890.123456789"} {
		amount := decimal.RequireFromString(text)
		survive(t, amount)
		survive(t, payment{ID: uuid.New(), Amounts: map[uuid.UUID]decimal.Decimal{uuid.New(): amount, {}: {}}})
		survive(t, payment{Parent: uuid.NullUUID{Valid: true}, Fee: decimal.NewNullDecimal(amount), Extra: amount})
	}
}

// Claim: a response of Gemini survives an effect.
func TestEffect_Gemini(t *testing.T) {
	call := &genai.Part{FunctionCall: &genai.FunctionCall{Name: "refund", Args: map[string]any{"order": 17}}, ThoughtSignature: []byte{1}}
	content := genai.NewContentFromParts([]*genai.Part{genai.NewPartFromText("Refunding."), call}, genai.RoleModel)
	survive(t, &genai.GenerateContentResponse{Candidates: []*genai.Candidate{{Content: content, FinishReason: genai.FinishReasonStop}}})
}
