package api

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"

	"troupe/gateway/internal/admission"
	"troupe/gateway/internal/telemetry"
	"troupe/gateway/internal/wire"
	"troupe/proto"
)

func TestUnary_WaitingForOtherClientsIsNotSlow(t *testing.T) {
	for _, rested := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			recorder := telemetry.New(telemetry.Config{Registry: prometheus.NewRegistry(), Log: zerolog.New(&log)})
			s := &Server{cfg: Config{Recorder: recorder, SlowRequest: time.Second}}
			c := telemetry.CallOf(t.Context())
			time.Sleep(time.Hour)
			if rested {
				c.Rest()
			}
			m := &method{counters: recorder.Method(telemetry.Unary, "Lock", "Lock")}
			in := &wire.Request{Into: &proto.LockRequest{}, Session: new(admission.Session)}
			_ = s.finishUnary(m, c, nil, in, nil, context.Canceled)
			if (log.Len() == 0) != rested {
				t.Errorf("rested %v: logged %q", rested, log.String())
			}
		})
	}
}
