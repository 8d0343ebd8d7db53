package fuseeproto

import (
	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/anypb"

	"fusee.invalid/fusee"
	"fusee.invalid/fusee/internal/bridge"
)

// A statusError is recorded as a cause of each error that has a gRPC status. The functions of package
// status find it with errors.As. They take the message from the outermost error, so this has none.
type statusError struct {
	Code    int32    `json:"code"`
	Details []detail `json:"details,omitempty"`
}

// A detail stays in the binary format, because the program may not have its type.
type detail struct {
	TypeURL string `json:"type_url"`
	Value   []byte `json:"value"`
}

// detailsBytesMax keeps the fields within the SDK's limit, beyond which the code would be lost too.
const detailsBytesMax = 16 << 10

func init() {
	fusee.RegisterErrorType[*statusError](bridge.StatusName)
	bridge.StatusOf = statusOf
}

func statusOf(err error) error {
	source, hasStatus := err.(interface{ GRPCStatus() *status.Status })
	if _, isCopy := err.(*statusError); !hasStatus || isCopy || source.GRPCStatus() == nil {
		return nil
	}
	given, size := source.GRPCStatus().Proto(), 0
	recorded := &statusError{Code: given.GetCode()}
	for _, one := range given.GetDetails() {
		if size += len(one.GetTypeUrl()) + len(one.GetValue()); size <= detailsBytesMax {
			recorded.Details = append(recorded.Details, detail{one.GetTypeUrl(), one.GetValue()})
		}
	}
	return recorded
}

func (e *statusError) Error() string { return "gRPC status " + e.GRPCStatus().Code().String() }

func (e *statusError) GRPCStatus() *status.Status {
	restored := &spb.Status{Code: e.Code}
	for _, one := range e.Details {
		restored.Details = append(restored.Details, &anypb.Any{TypeUrl: one.TypeURL, Value: one.Value})
	}
	return status.FromProto(restored)
}
