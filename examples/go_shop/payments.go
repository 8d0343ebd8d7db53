package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"fusee.invalid/fusee"
)

// Payments is the client of the payment service. Each call returns the service's ID for its effect.
type Payments struct{ URL string }

// A Payment is the amount to charge for an order.
type Payment struct {
	Order    string `json:"order"`
	Cents    int64  `json:"cents"`
	Currency string `json:"currency"`
}

// A Settlement names the charge to capture or to refund.
type Settlement struct {
	Order  string `json:"order"`
	Charge string `json:"charge"`
}

func (p Payments) Charge(ctx context.Context, payment Payment) (string, error) {
	return p.post(ctx, "/charge", payment)
}

func (p Payments) Capture(ctx context.Context, paid Settlement) (string, error) {
	return p.post(ctx, "/capture", paid)
}

func (p Payments) Refund(ctx context.Context, paid Settlement) (string, error) {
	return p.post(ctx, "/refund", paid)
}

func (p Payments) post(ctx context.Context, path string, document any) (string, error) {
	body, err := json.Marshal(document)
	if err != nil {
		return "", fusee.NonRetryable(err)
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, p.URL+path, bytes.NewReader(body))
	if err != nil {
		return "", fusee.NonRetryable(err)
	}
	request.Header.Set("Content-Type", "application/json")
	// Every attempt of a step has the same key, also after a crash, so the money moves once.
	request.Header.Set("Idempotency-Key", fusee.Key(ctx))
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	if response.StatusCode >= 300 {
		err := fmt.Errorf("the payment service answered %s", response.Status)
		if response.StatusCode < 500 {
			err = fusee.NonRetryable(err)
		}
		return "", err
	}
	var answer struct{ ID string }
	err = json.NewDecoder(response.Body).Decode(&answer)
	return answer.ID, err
}
