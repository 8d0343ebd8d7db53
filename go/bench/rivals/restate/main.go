// This program measures Restate on one node, with a plain service behind the HTTP/2 server of net/http.
package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"time"

	"fusee.invalid/fusee/bench"
	restate "github.com/restatedev/sdk-go"
	"github.com/restatedev/sdk-go/server"
)

const (
	runsAtOnceMax = 10_000 // The default limits on connections and streams would hold up a burst.
	startTimeout  = 40 * time.Second
)

var client = http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: runsAtOnceMax}}

func chain(ctx restate.Context, left int) (steps int, err error) {
	countDown := func(ctx restate.RunContext) (int, error) { return bench.CountDown(ctx, left) }
	for ; left > 0 && err == nil; steps++ {
		left, err = restate.Run(ctx, countDown, restate.WithName("count_down"))
	}
	return steps, err
}

func orders(ctx restate.Context, size bench.Size) (int, error) {
	return bench.PassOrder(size, func(order bench.Order) (bench.Order, error) {
		advance := func(ctx restate.RunContext) (bench.Order, error) { return bench.Advance(ctx, order) }
		return restate.Run(ctx, advance, restate.WithName("advance"))
	})
}

// serve starts the service, and returns its URL.
func serve(host string) string {
	// The SDK would log two lines for each run.
	quiet := slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError})
	service := restate.NewService("Bench").
		Handler("chain", restate.NewServiceHandler(chain)).
		Handler("orders", restate.NewServiceHandler(orders))
	endpoint := http.Server{
		Handler:   bench.Must(server.NewRestate().WithLogger(quiet, true).Bind(service).Handler()),
		Protocols: new(http.Protocols),
		HTTP2:     &http.HTTP2Config{MaxConcurrentStreams: runsAtOnceMax},
	}
	endpoint.Protocols.SetUnencryptedHTTP2(true)
	listener := bench.Must(net.Listen("tcp", net.JoinHostPort(host, "0")))
	go func() { bench.Check(endpoint.Serve(listener)) }()
	return "http://" + listener.Addr().String()
}

func post[T any](url string, document any) (answer T, err error) {
	response, err := client.Post(url, "application/json", bytes.NewReader(bench.Must(json.Marshal(document))))
	if err != nil {
		return answer, err
	}
	defer response.Body.Close()
	body := bench.Must(io.ReadAll(response.Body))
	if response.StatusCode >= 300 {
		return answer, fmt.Errorf("POST %s: %s", url, body)
	}
	err = json.Unmarshal(body, &answer)
	return answer, err
}

func postUntilReady(url string, document any) {
	for start := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		if _, err := post[any](url, document); err == nil || time.Since(start) > startTimeout {
			bench.Check(err)
			return
		}
	}
}

func main() {
	settings := bench.Settings[struct{ Host, Admin, Ingress string }]()
	url := settings.Ingress + "/Bench/chain"
	postUntilReady(settings.Admin+"/deployments", map[string]string{"uri": serve(settings.Host)})
	postUntilReady(url, 1)
	run := bench.Run(func(_ string, steps int) (int, error) { return post[int](url, steps) })
	runOrder := func(_ string, size bench.Size) (int, error) { return post[int](settings.Ingress+"/Bench/orders", size) }
	bench.Serve(bench.Methods{"burst": run.Burst, "orders": bench.Orders(runOrder)})
}
