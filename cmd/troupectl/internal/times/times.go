// Package times tells roughly when a revision was written, from the notes that troupe's voters keep in memory. Each
// note gives a bound that holds by itself, so a missing member or a gap makes a time less exact, but never wrong.
package times

import (
	"cmp"
	"context"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/proto"
)

// note says that a revision existed at reached, and that no later one existed at current, by this machine's clock.
type note struct {
	revision         int64
	reached, current time.Time
}

// Response is what one endpoint knows. The zero value stands for an endpoint that could not be asked.
type Response struct {
	cluster             uint64
	notes               []note
	served, unsupported bool
}

// Failed reports whether the endpoint may know more than it has told.
func (a Response) Failed() bool { return !a.served && !a.unsupported }

// Ask reads the notes of the one member that a client is connected to.
func Ask(ctx context.Context, client *clientv3.Client) Response {
	var r proto.RevisionTimesResponse
	sent := time.Now()
	err := client.ActiveConnection().Invoke(ctx, "/troupe.times.v1.Times/Revisions", &proto.RevisionTimesRequest{}, &r)
	if cli.RefusedByLearner(err) { // it serves no such call
		return Response{served: true}
	}
	if err != nil {
		return Response{unsupported: status.Code(err) == codes.Unimplemented}
	}
	return newResponse(&r, sent, time.Now())
}

// newResponse turns ages into times. The member took them at some point of the call, so a slow call widens the bounds.
func newResponse(r *proto.RevisionTimesResponse, sent, received time.Time) Response {
	a := Response{cluster: r.ClusterId, served: true}
	for _, n := range r.Notes {
		a.notes = append(a.notes, note{
			revision: n.Revision,
			reached:  received.Add(-time.Duration(n.MinAgeMs) * time.Millisecond),
			current:  sent.Add(-time.Duration(n.NextMaxAgeMs) * time.Millisecond),
		})
	}
	return a
}

// Read connects to each of --endpoints, and merges the answers that arrive before ctx ends.
func Read(ctx context.Context, e *cli.Env) Table {
	responses := make([]Response, len(e.Endpoints()))
	cli.Each(e.Endpoints(), func(i int, endpoint string) {
		client, err := e.Member(ctx, endpoint)
		if err != nil {
			return
		}
		defer client.Close()
		responses[i] = Ask(ctx, client)
	})
	return Merge(responses, time.Now())
}

// Table has the times of the revisions that existed when it was made. So read the revision first, and then the table.
type Table struct {
	// Advice says why times may be missing or vague.
	Advice string

	// notes ascend in all their fields.
	notes []note
	made  time.Time
}

// Merge combines the answers of all endpoints.
func Merge(responses []Response, now time.Time) Table {
	t := Table{made: now, Advice: advise(responses)}
	var cluster uint64
	for _, a := range responses {
		cluster = cmp.Or(cluster, a.cluster)
		if a.cluster != 0 && a.cluster != cluster {
			return Table{Advice: "Times are unknown, because --endpoints lead to different clusters."}
		}
		t.notes = append(t.notes, a.notes...)
	}
	slices.SortFunc(t.notes, func(a, b note) int { return cmp.Compare(a.revision, b.revision) })
	// The members' notes overlap. Each note takes over the tighter bounds of its neighbours.
	for i := 1; i < len(t.notes); i++ {
		if earlier := t.notes[i-1]; earlier.current.After(t.notes[i].current) {
			t.notes[i].current = earlier.current
		}
	}
	for i := len(t.notes) - 2; i >= 0; i-- {
		if later := t.notes[i+1]; later.reached.Before(t.notes[i].reached) {
			t.notes[i].reached = later.reached
		}
	}
	return t
}

func advise(responses []Response) string {
	switch {
	case slices.ContainsFunc(responses, Response.Failed):
		return "Some times are missing, and not all of --endpoints have answered."
	case !slices.ContainsFunc(responses, func(a Response) bool { return a.served }):
		return "Times are unknown: only troupe 0.10 and later notes them."
	}
	return "A member keeps times for a day, and before 0.12 only until it restarts, so another may know more. " +
		"They are lost if all members stop at once."
}

// Known reports whether the table has any time.
func (t Table) Known() bool { return len(t.notes) > 0 }

// firstFrom returns the index of the first note of a revision or a later one.
func (t Table) firstFrom(revision int64) int {
	i, _ := slices.BinarySearchFunc(t.notes, revision, func(n note, r int64) int { return cmp.Compare(n.revision, r) })
	return i
}

// Of returns when a revision was written.
func (t Table) Of(revision int64) Span {
	if !t.Known() {
		return Span{}
	}
	i := t.firstFrom(revision)
	span := Span{NotAfter: t.made}
	if i < len(t.notes) {
		span.NotAfter = t.notes[i].reached
	}
	if i > 0 {
		span.NotBefore = t.notes[i-1].current
	}
	// Two members may take their notes within a millisecond, and their clocks drift apart by more than that. So bounds
	// that cross a little still tell the time. Beyond that, the members contradict each other.
	if span.NotBefore.After(span.NotAfter) {
		span.NotBefore, span.NotAfter = span.NotAfter, span.NotBefore
		if !span.Exact() {
			return Span{}
		}
	}
	return span
}

// InexactStart is the warning for a start that Since could not place.
const InexactStart = "The revision at that time is not known, so older changes may be listed too."

// Since returns the first revision that is not proven to be older than start.
// Unless exact, that revision and later ones may be older by more than a few seconds.
func (t Table) Since(start time.Time) (first int64, exact bool) {
	i, _ := slices.BinarySearchFunc(t.notes, start, func(n note, at time.Time) int { return n.reached.Compare(at) })
	if i == 0 {
		return 1, false
	}
	first = t.notes[i-1].revision + 1
	return first, start.Sub(t.Of(first).NotBefore) <= exactSpanMax
}
