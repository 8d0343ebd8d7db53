package libraries

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	logpb "google.golang.org/grpc/binarylog/grpc_binarylog_v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/timestamppb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"fusee.invalid/fusee"
	"fusee.invalid/fusee/fuseeproto"
)

var (
	codec = fuseeproto.Codec{}
	// entry has a oneof, which encoding/json cannot read.
	entry = &logpb.GrpcLogEntry{
		Timestamp: &timestamppb.Timestamp{Seconds: 7}, CallId: math.MaxUint64,
		Payload: &logpb.GrpcLogEntry_Message{Message: &logpb.Message{Data: []byte{255}}},
	}
)

type batch struct {
	Name   string
	Cursor map[string]string
	First  *logpb.GrpcLogEntry `json:"first,omitempty"`
	ByHour map[int][]*logpb.GrpcLogEntry
	Stats  struct{ Mean *wrapperspb.DoubleValue }
	Next   *batch
}

func TestMessagesComeBackEqual(t *testing.T) {
	equal(t, proto.Equal(passed(t, codec, entry), entry), true)

	given := batch{Name: "a", ByHour: map[int][]*logpb.GrpcLogEntry{9: {entry, nil}}, Next: &batch{First: entry}}
	given.Stats.Mean = wrapperspb.Double(math.Inf(1))
	got := passed(t, codec, given)
	equal(t, proto.Equal(got.ByHour[9][0], entry) && proto.Equal(got.Next.First, entry), true)
	equal(t, got.Cursor == nil && got.First == nil && got.ByHour[9][1] == nil && got.Next.ByHour == nil, true)
	equal(t, fmt.Sprint(got.Name, got.Stats.Mean.GetValue()), "a+Inf")
}

func TestTheStateOfAMessageIsNoLoss(t *testing.T) {
	message := &logpb.Message{Data: []byte{255}}
	must(proto.Marshal(message)) // This fills its unexported fields.

	equal(t, proto.Equal(passed(t, fusee.StandardCodec(), message), message), true)
	equal(t, proto.Equal(passed(t, codec, message), message), true)
}

func TestTheFormOfMessages(t *testing.T) {
	equal(t, string(must(codec.Marshal([]*logpb.GrpcLogEntry{entry}))),
		`[{"timestamp":"1970-01-01T00:00:07Z","callId":"18446744073709551615","message":{"data":"/w=="}}]`)
	plain := batch{First: &logpb.GrpcLogEntry{Timestamp: entry.GetTimestamp(), CallId: 5}}
	for _, text := range []string{
		string(must(fusee.StandardCodec().Marshal(plain))),
		`{"FIRST":{"timestamp":"1970-01-01T00:00:07Z","callId":5,"newer":1}}`,
	} {
		var got batch
		equal(t, codec.Unmarshal([]byte(text), &got), nil)
		equal(t, proto.Equal(got.First, plain.First), true)
	}
	for _, text := range []string{`{"first":{"callId":"five"}}`, `{"ByHour":{"9":5}}`, `{"Title":"renamed"}`, `null`} {
		if codec.Unmarshal([]byte(text), new(batch)) == nil {
			t.Errorf("%s was read", text)
		}
	}
	var packed *anypb.Any
	equal(t, codec.Unmarshal(must(fusee.StandardCodec().Marshal(must(anypb.New(entry)))), &packed), nil)
	equal(t, proto.Equal(must(packed.UnmarshalNew()), entry), true)
	plain.Next = &plain
	_, err := codec.Marshal(plain)
	equal(t, strings.Contains(fmt.Sprint(err), "cycle"), true)
}

func TestAnErrorKeepsItsStatus(t *testing.T) {
	listener, server := must(net.Listen("tcp", "127.0.0.1:0")), grpc.NewServer()
	healthpb.RegisterHealthServer(server, health.NewServer())
	go server.Serve(listener)
	defer server.Stop()
	conn := must(grpc.NewClient(listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy()))
	defer conn.Close()
	check := func(ctx context.Context, service string) (*healthpb.HealthCheckResponse, error) {
		switch service {
		case "detailed":
			return nil, fmt.Errorf("bank: %w", must(status.New(codes.Aborted, "busy").WithDetails(entry)).Err())
		case "slow":
			<-ctx.Done()
		}
		return healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{Service: service})
	}
	const probe, seen = fusee.Workflow[string, string]("probe"), fusee.Query[fusee.None, string]("seen")
	code := func(ctx *fusee.Context, service string) (string, error) {
		options := fusee.StepOptions{Retry: &fusee.Retry{Attempts: 2, Initial: time.Millisecond}}
		if service == "slow" {
			options.Timeout = 50 * time.Millisecond
		}
		answer, err := fusee.Step(ctx, "check", check, service, options)
		details := status.Convert(err).Details()
		text := fmt.Sprint(status.Code(err), len(details) == 1 && proto.Equal(details[0].(proto.Message), entry))
		seen.Handle(ctx, func(fusee.None) (string, error) { return text, nil })
		return answer.GetStatus().String(), err
	}
	config := fusee.Config{Dir: ":memory:", Strict: true, Codec: codec, Workflows: []fusee.Definition{probe.Define(code)}}
	engine := must(fusee.Open(t.Context(), config))
	defer engine.Close()

	equal(t, must(probe.Run(t.Context(), engine, "up", "")), "SERVING")
	for service, want := range map[string]codes.Code{"missing": codes.NotFound, "detailed": codes.Aborted, "slow": codes.Unknown} {
		_, err := probe.Run(t.Context(), engine, service, service)
		equal(t, status.Code(err), want)
		equal(t, errors.Is(err, fusee.ErrStepTimeout), service == "slow")
		equal(t, must(seen.Call(t.Context(), probe.Get(engine, service), fusee.None{})), fmt.Sprint(want, service == "detailed"))
	}
}
