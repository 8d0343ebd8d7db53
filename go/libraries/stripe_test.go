package libraries

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stripe/stripe-go/v85"

	"fusee.invalid/fusee"
)

func TestObjectsOfStripe(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `{"id":"pi_1","object":"payment_intent","amount":%s,"status":"succeeded","customer":"cus_1",
			"description":null,"metadata":{"order":"7"},"last_payment_error":{"type":"card_error","code":"card_declined"},
			"latest_charge":{"id":"ch_1","paid":true,"refunds":{"data":[{"id":"re_1","charge":"ch_1"}]}}}`, r.FormValue("amount"))
	}))
	defer server.Close()
	client := stripe.NewClient("dummy", stripe.WithBackends(stripe.NewBackendsWithConfig(&stripe.BackendConfig{
		URL: &server.URL, HTTPClient: server.Client(), EnableTelemetry: stripe.Bool(false),
	})))
	params := passed(t, fusee.StandardCodec(), &stripe.PaymentIntentCreateParams{Amount: stripe.Int64(990)})
	intent := must(client.V1PaymentIntents.Create(t.Context(), params))

	got, filled := passed(t, fusee.StandardCodec(), intent), passed(t, nil, intent)

	intent.LastResponse = nil // Its tag leaves it out.
	equal(t, got, intent)
	equal(t, fmt.Sprint(filled.Amount, " ", filled.LatestCharge.Refunds.Data[0].Charge.ID), "990 ch_1")
}
