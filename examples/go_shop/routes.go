package main

import (
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"regexp"

	"fusee.invalid/fusee"
)

const bodyBytesMax = 4096

var orderID = regexp.MustCompile(`^[\w-]{1,64}$`)

// routes returns the shop's handler. Each request is safe to repeat, on any replica.
func routes(engine *fusee.Engine) http.Handler {
	mux := http.NewServeMux()
	handle := func(pattern string, answer func(*fusee.Engine, *http.Request) (status int, body any)) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			status, body := answer(engine, r)
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(status)
			_ = json.NewEncoder(w).Encode(body) // This fails only if the customer has hung up.
		})
	}
	handle("POST /orders", placeOrder)
	handle("POST /orders/{id}/review", reviewOrder)
	handle("GET /orders/{id}", awaitReceipt)
	handle("GET /status", reportStatus)
	return http.MaxBytesHandler(mux, bodyBytesMax)
}

// placeOrder answers once the order is on disk, in a group on a majority of the disks.
func placeOrder(engine *fusee.Engine, r *http.Request) (int, any) {
	var order Order
	switch err := json.NewDecoder(r.Body).Decode(&order); {
	case err != nil:
		return problem(http.StatusBadRequest, "cannot read the order: "+err.Error())
	case !orderID.MatchString(order.ID):
		return problem(http.StatusBadRequest, "id must match "+orderID.String())
	case prices[order.SKU] == 0 || rates[order.Currency] == 0:
		return problem(http.StatusBadRequest, "the sku or the currency is unknown")
	case order.Quantity < 1 || order.Quantity > 1000:
		return problem(http.StatusBadRequest, "qty must be between 1 and 1000")
	}
	run, err := Checkout.Start(r.Context(), engine, order.ID, order, fusee.StartOptions{RequestID: order.ID})
	if err != nil {
		return failure(r, err)
	}
	if run.InputDiffers {
		return problem(http.StatusConflict, "another order has the ID "+order.ID)
	}
	return http.StatusAccepted, map[string]string{"order": order.ID}
}

func reviewOrder(engine *fusee.Engine, r *http.Request) (int, any) {
	var review struct{ Agrees *bool }
	if err := json.NewDecoder(r.Body).Decode(&review); err != nil || review.Agrees == nil {
		return problem(http.StatusBadRequest, `send {"agrees": true} or {"agrees": false}`)
	}
	run := Checkout.Get(engine, r.PathValue("id"))
	err := Review.Send(r.Context(), run, *review.Agrees, fusee.SignalOptions{ID: "review"})
	if err != nil && !errors.Is(err, fusee.ErrWorkflowFinished) {
		return failure(r, err)
	}
	return http.StatusOK, map[string]bool{"taken": err == nil}
}

// awaitReceipt waits until the order has finished, or the customer hangs up.
func awaitReceipt(engine *fusee.Engine, r *http.Request) (int, any) {
	receipt, err := Checkout.Get(engine, r.PathValue("id")).Result(r.Context())
	if err != nil {
		return failure(r, err)
	}
	return http.StatusOK, receipt
}

func reportStatus(engine *fusee.Engine, _ *http.Request) (int, any) {
	return http.StatusOK, map[string]int{"hostPid": engine.HostPID()}
}

func failure(r *http.Request, err error) (int, any) {
	switch {
	case errors.Is(err, fusee.ErrEngine):
		// The engine is closing, or its group has no quorum. The customer should try another replica.
		return problem(http.StatusServiceUnavailable, err.Error())
	case errors.Is(err, fusee.ErrRunNotFound):
		return problem(http.StatusNotFound, "no such order")
	case r.Context().Err() == nil:
		slog.Error("a request has failed", "path", r.URL.Path, "error", err)
	}
	return problem(http.StatusInternalServerError, "the request has failed")
}

func problem(status int, text string) (int, any) {
	return status, map[string]string{"error": text}
}
