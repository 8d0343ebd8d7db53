// Shop serves a checkout. The configuration makes it standalone, a replica of a group, or a worker.
package main

import (
	"cmp"
	"context"
	"errors"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"fusee.invalid/fusee"
)

func main() {
	if err := serve(); err != nil {
		log.Fatal(err)
	}
}

func serve() error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	shop := Shop{Payments{cmp.Or(os.Getenv("CHECKOUT_PAYMENTS_URL"), "http://127.0.0.1:8100")}}
	// Without Dir, the engine reads fusee.toml and the FUSEE_* variables.
	engine, err := fusee.Open(ctx, fusee.Config{
		Codec:     fusee.StandardCodec(),
		Workflows: []fusee.Definition{Checkout.Define(shop.Checkout)},
		// The shop answers such an order with 409.
		Diagnostics: map[string]fusee.Action{"start-input-differs": fusee.ActionIgnore},
	})
	if err != nil {
		return err
	}
	server := &http.Server{
		Addr:              net.JoinHostPort(cmp.Or(os.Getenv("HOST"), "127.0.0.1"), cmp.Or(os.Getenv("PORT"), "8000")),
		Handler:           routes(engine),
		ReadHeaderTimeout: 5 * time.Second,
	}
	failed := make(chan error, 1)
	go func() { failed <- server.ListenAndServe() }()

	select {
	case err = <-failed:
	case <-ctx.Done():
	case <-engine.Done(): // The host has died. Exit, so that the service manager restarts both.
	}
	// Close the engine first: that ends the open requests, for which the server would wait.
	err = errors.Join(err, engine.Close())
	grace, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	return errors.Join(err, server.Shutdown(grace))
}
