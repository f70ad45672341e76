// Package times estimates when a revision was written. It uses the notes that troupe's voters keep in memory, each of
// which records when the member saw a revision. Each note gives a bound that is true by itself, so a missing member or
// a gap in the notes makes an estimate less exact, but not wrong. Drift between the members' clocks can still shift an
// estimate.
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

// note records two facts about a revision: the revision already existed at the time reached, and no later revision
// existed yet at the time current. Both times are by this machine's clock.
type note struct {
	revision         int64
	reached, current time.Time
}

// Response holds the notes from one endpoint. The zero value stands for an endpoint that could not be queried.
type Response struct {
	cluster             uint64
	notes               []note
	served, unsupported bool
}

// Failed reports whether the request failed, so that the endpoint may have notes that are missing here. An endpoint
// that does not implement the call has not failed.
func (a Response) Failed() bool { return !a.served && !a.unsupported }

// Ask reads the notes of the one member that a client is connected to.
func Ask(ctx context.Context, client *clientv3.Client) Response {
	var r proto.RevisionTimesResponse
	sent := time.Now()
	err := client.ActiveConnection().Invoke(ctx, "/troupe.times.v1.Times/Revisions", &proto.RevisionTimesRequest{}, &r)
	if cli.RefusedByLearner(err) { // learners do not serve this call, so this is no failure
		return Response{served: true}
	}
	if err != nil {
		return Response{unsupported: status.Code(err) == codes.Unimplemented}
	}
	return newResponse(&r, sent, time.Now())
}

// newResponse converts a member's response, which gives the ages of revisions in milliseconds, into times by this
// machine's clock. The member measured the ages at an unknown point between sent and received, so a slow call widens
// the bounds.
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

// Read queries each of --endpoints, and merges the responses that arrive before ctx ends.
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

// Table holds the times of the revisions that existed when the table was made. So a caller must read a revision from
// the cluster first, and make the table afterwards.
type Table struct {
	// Advice is a message for the user that explains why times may be missing or inexact.
	Advice string

	// notes is sorted by revision, and the times reached and current ascend too.
	notes []note
	made  time.Time
}

// Merge combines the responses of all endpoints into a Table.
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
	// The notes of different members overlap, so tighten each note with the bounds of its neighbours.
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

// firstFrom returns the index of the first note whose revision is at least revision.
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
	// The bounds can cross: two members may record the times of their revisions within a millisecond of each other, and
	// their clocks drift apart by more than that. Bounds that cross only slightly still give the time. If they cross by
	// more than exactSpanMax, the members contradict each other, and the time is unknown.
	if span.NotBefore.After(span.NotAfter) {
		span.NotBefore, span.NotAfter = span.NotAfter, span.NotBefore
		if !span.Exact() {
			return Span{}
		}
	}
	return span
}

// InexactStart is the warning to print when Since returns a result that is not exact.
const InexactStart = "The revision at that time is not known, so older changes may be listed too."

// Since returns the first revision that is not known to be older than start. If exact is false, that revision and some
// later ones may be older than start by more than a few seconds.
func (t Table) Since(start time.Time) (first int64, exact bool) {
	i, _ := slices.BinarySearchFunc(t.notes, start, func(n note, at time.Time) int { return n.reached.Compare(at) })
	if i == 0 {
		return 1, false
	}
	first = t.notes[i-1].revision + 1
	return first, start.Sub(t.Of(first).NotBefore) <= exactSpanMax
}
