package telemetry

import (
	"errors"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"troupe/actors"
	"troupe/gateway/internal/rpcerr"
)

func TestRecover_StopsTheMemberOnlyForABrokenInvariant(t *testing.T) {
	var failure error
	m := New(Config{Registry: prometheus.NewRegistry()})
	m.Broken = func(err error) { failure = err }
	handle := func(holds bool) (err error) {
		defer m.Recover("Range", &err)
		actors.Must(holds, "a value is lost")
		panic("a handler's own mistake")
	}
	if err := handle(true); err == nil || failure != nil {
		t.Errorf("the client got %v, and the member %v", err, failure)
	}
	if err := handle(false); !errors.Is(err, rpcerr.ErrDraining) || failure == nil {
		t.Errorf("the client got %v, and the member %v", err, failure)
	}
}
