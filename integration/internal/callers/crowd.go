// Package callers has clients that behave as real ones do under faults. Half use gRPC and half JSON. They have short
// and long deadlines, cancel, repeat a call with the same lease whether or not the last has ended, move to another
// member, and die. They judge nothing, and only record their calls in a history.
package callers

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"troupe/integration/internal/history"
)

// Endpoint is a member's client port.
type Endpoint struct {
	Name, URL string
	Conn      grpc.ClientConnInterface
}

// Crowd is a set of running callers. SetEndpoints and Stop do nothing on a nil Crowd.
type Crowd struct {
	calls     *history.Recorder
	prefix    string
	endpoints atomic.Pointer[[]Endpoint]
	transport *http.Transport
	cancel    context.CancelFunc
	running   sync.WaitGroup
}

// roles are what the callers do. Each repeats its function until the crowd stops.
var roles = []struct {
	name  string
	count int
	do    func(*caller, context.Context)
}{
	{"writer", 8, (*caller).write},
	{"locker", 4, func(c *caller, ctx context.Context) { c.contend(ctx, c.lockOnce, "lock") }},
	{"lone-locker", 6, func(c *caller, ctx context.Context) { c.contend(ctx, c.lockOnce, "lock-of-"+c.name) }},
	{"candidate", 3, func(c *caller, ctx context.Context) { c.contend(ctx, c.leadOnce, "election") }},
	{"lone-candidate", 2, func(c *caller, ctx context.Context) { c.contend(ctx, c.leadOnce, "election-of-"+c.name) }},
	{"repeater", 3, (*caller).lockWithoutCancelling},
	{"leaver", 2, (*caller).leaveQueue},
	{"mortal", 2, (*caller).registerAndDie},
	{"observer", 2, (*caller).observe},
	{"watcher", 2, (*caller).listAndWatch},
	{"range-watcher", 1, (*caller).watchRanges}, // on gRPC, because a JSON stream here takes only one request
}

// Start starts the callers. All their keys begin with the prefix.
func Start(ctx context.Context, calls *history.Recorder, prefix string, seed uint64, endpoints []Endpoint) *Crowd {
	crowd := &Crowd{calls: calls, prefix: prefix, transport: &http.Transport{MaxIdleConnsPerHost: 32}}
	crowd.SetEndpoints(endpoints)
	ctx, crowd.cancel = context.WithCancel(ctx)
	seeds := rand.New(rand.NewPCG(seed, 0))
	for _, role := range roles {
		for i := range role.count {
			c := &caller{Crowd: crowd, name: fmt.Sprint(role.name, "-", i+1), json: i%2 == 1, member: seeds.Int(),
				random: rand.New(rand.NewPCG(seeds.Uint64(), 0))}
			crowd.running.Go(func() {
				for c.pause(ctx, 150*time.Millisecond) {
					role.do(c, ctx)
				}
			})
		}
	}
	return crowd
}

// SetEndpoints replaces the members that new calls go to.
func (c *Crowd) SetEndpoints(endpoints []Endpoint) {
	if c != nil {
		c.endpoints.Store(&endpoints)
	}
}

// Stop cancels all calls, and waits for the callers.
func (c *Crowd) Stop() {
	if c != nil {
		c.cancel()
		c.running.Wait()
		c.transport.CloseIdleConnections()
	}
}
