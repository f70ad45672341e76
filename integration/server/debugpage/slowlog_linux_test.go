//go:build compat

package debugpage

import (
	"testing"
	"time"

	"google.golang.org/grpc/metadata"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func TestSlowLog_NamesTheWALAndTheTrace(t *testing.T) {
	t.Parallel()
	const trace = "0123456789abcdef0123456789abcdef"
	c := clustertest.New(t, clustertest.Options{Kinds: clustertest.Of(1, harness.Troupe), SlowDisks: true})
	startNamed(t, c, "berlin")
	m := c.Members[0]
	ctx := metadata.AppendToOutgoingContext(harness.Context(t, limit), "traceparent", "00-"+trace+"-0123456789abcdef-01")
	client := m.Client(t)
	m.SetSyncDelay(time.Second)
	defer m.SetSyncDelay(0)
	awaitMatch(t, func() string {
		succeeds(client.Put(ctx, "k", "v"))(t)
		return m.Log().Tail(50)
	}, `"waited at":"raft/wal","waited for":"[\d.]+m?s","trace_id":"`+trace+`"`)
}
