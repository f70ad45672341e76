//go:build slow

package troupectl

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"regexp"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/emptypb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/proto"
)

func toTime(at time.Time) string { return "--to-time=" + at.Format(time.RFC3339Nano) }

// notedMoment returns a time after all earlier writes, for which the notes prove the revision. It writes the key k.
func (c tool) notedMoment(t *testing.T) (moment time.Time) {
	// A note that is taken after a time gives the next write a lower bound after that time.
	awaitNoteAfter := func(at time.Time) {
		harness.Eventually(t, waitTimeout, "a note", func() error {
			c.ok(t, "put", "k", "")
			for _, change := range c.timedHistory(t, "--times") {
				if change.NotBefore.After(at) {
					return nil
				}
			}
			return errors.New("none yet")
		})
	}
	awaitNoteAfter(time.Now())
	moment = time.Now().Add(time.Second) // slow calls widen the bounds
	awaitNoteAfter(moment.Add(time.Second))
	return moment
}

func TestRevert_ToATimeWithoutABackup(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "etcd notes no times")
	t.Parallel()
	cluster := clustertest.Start(t, clustertest.Options{})
	c := troupectl(t, cluster.Members[0].URL, cluster.Members[1].URL, cluster.Members[2].URL)
	fill := func(count int, value string) {
		for i := range count {
			clustertest.Retry(t, "a put", func(ctx context.Context) error {
				_, err := cluster.Members[0].API.Put(ctx, &pb.PutRequest{Key: fmt.Append(nil, "/app/", i), Value: []byte(value)})
				return err
			})
		}
	}
	state := func() string { return c.ok(t, "get", "/app/", "--prefix") }
	fill(10, "good")
	good := state()
	moment := c.notedMoment(t)
	fill(20, "bad")
	c.ok(t, "del", "/app/3")
	matches(t, c.ok(t, "revert", "/app/", "--prefix", "--yes", toTime(moment)),
		`1 to create, 9 to overwrite, 10 to delete\n.*exactly as they were`)
	equal(t, state(), good)

	fill(20, "bad")
	bad := state()
	for _, m := range cluster.Members {
		m.Kill(t)
	}
	cluster.Start(t)
	c.notedMoment(t)
	out := c.run(t, "revert", "/app/", "--prefix", "--yes", toTime(moment))
	equal(t, out.Code, 1)
	matches(t, out.Stderr, `(?s)nothing was changed: .* reach back only to .* revision \d+.*--to-revision`)
	equal(t, state(), bad)
}

func TestRevert_RefusesATimeThatTheNotesCannotPlace(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "etcd notes no times")
	t.Parallel()
	r := newRevertRig(t, harness.Troupe)
	r.put("/k/0", "good")
	noted := toTime(r.notedMoment(t))
	last := r.put("/k/0", "bad")
	refuses := func(c tool, want string, flags ...string) {
		t.Helper()
		out := c.run(t, append([]string{"revert", "/k/0", "--yes"}, flags...)...)
		equal(t, out.Code, 1)
		matches(t, out.Stderr, want)
	}
	for _, flag := range []string{"--url=", "--chain=c", "--identity-file=", "--credentials-file=f", "--temp-dir=d"} {
		refuses(r.tool, "the backup has no URL", noted, flag)
	}
	refuses(r.with("TROUPE_BACKUP_URL="), "the backup has no URL", noted)
	refuses(r.tool, "in the future", toTime(time.Now().Add(time.Hour)))
	refuses(r.tool, "reach back only", "--to-time=1h ago")
	r.ok(t, "compact", fmt.Sprint(last))
	refuses(r.tool, `(?s)had .*revision .*\d+ at that time, but revision \d+ is compacted.*--to-revision`, noted)
	equal(t, r.write(), last)
}

func TestRevert_ToATimeNamesAWayAroundAnUnreachableBackup(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "etcd notes no times")
	t.Parallel()
	r := newRevertRig(t, harness.Troupe)
	r.put("/k/0", "good")
	good := r.state("/k/", 0)
	noted := toTime(r.notedMoment(t))
	r.put("/k/0", "bad")
	r.tool = r.with("TROUPECTL_BACKUP_URL=" + t.TempDir() + "/unmounted")
	out := r.run(t, "revert", "/k/0", "--yes", noted)
	equal(t, out.Code, 1)
	_, command, found := strings.Cut(strings.TrimSpace(out.Stderr), "needs no backup: ")
	if !found {
		t.Fatal(out.Stderr)
	}
	r.paste(command)
	r.expect("/k/", good)
}

// withNotes returns a troupectl whose endpoint has made-up notes, and passes all other calls on to the member.
func (r revertRig) withNotes(notes ...*proto.RevisionNote) tool {
	member := r.server.Conn(r.t)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(r.t, err)
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, call grpc.ServerStream) error {
		method, _ := grpc.MethodFromServerStream(call)
		if method == "/troupe.times.v1.Times/Revisions" {
			return call.SendMsg(&proto.RevisionTimesResponse{Notes: notes})
		}
		return relay(call, member, method)
	}))
	go func() { _ = server.Serve(listener) }()
	r.t.Cleanup(server.Stop)
	return troupectl(r.t, listener.Addr().String())
}

// relay needs no types, because an Empty keeps the fields that it does not know.
func relay(call grpc.ServerStream, member *grpc.ClientConn, method string) error {
	stream, err := member.NewStream(call.Context(), &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method)
	if err != nil {
		return err
	}
	go func() {
		var request emptypb.Empty
		for call.RecvMsg(&request) == nil {
			_ = stream.SendMsg(&request) // RecvMsg returns the cause of a failure
		}
		_ = stream.CloseSend()
	}()
	for {
		var response emptypb.Empty
		err := stream.RecvMsg(&response)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = call.SendMsg(&response)
		}
		if err != nil {
			return err
		}
	}
}

func TestRevert_CrossesAGapInTheNotesOnlyIfTheKeysDidNotChange(t *testing.T) {
	t.Parallel()
	r := newRevertRig(t, harness.Troupe)
	note := func(revision int64, age time.Duration) *proto.RevisionNote {
		return &proto.RevisionNote{Revision: revision, MinAgeMs: age.Milliseconds(), NextMaxAgeMs: age.Milliseconds()}
	}
	r.put("/k/quiet", "good")
	before := r.put("/k/busy", "good")
	r.put("/k/busy", "between")
	after := r.put("/k/busy", "good")
	r.put("/k/quiet", "bad")
	last := r.put("/k/busy", "bad")
	const ago = "--to-time=1 hour ago"

	long := r.withNotes(note(before, 2*time.Hour), note(after, time.Minute))
	out := long.run(t, "revert", "/k/", "--prefix", "--yes", ago)
	equal(t, out.Code, 1)
	matches(t, out.Stderr, fmt.Sprintf(`(?s)a revision from %d to %d .* changed in between.*--to-revision`, before, after))
	equal(t, r.write(), last)
	matches(t, long.ok(t, "revert", "/k/quiet", "--yes", ago), "exactly as they were")

	// The ages count from the call, so a slow command finds that the notes do not reach back.
	short := r.withNotes(note(before, time.Hour+2*time.Second), note(after, time.Minute))
	choices := fmt.Sprintf(`too: troupectl revert /k/ .*--to-revision=%d\n.*keep them: .*--to-revision=%d\n`,
		before, after)
	last = r.write()
	harness.Eventually(t, waitTimeout, "a refusal with both choices", func() error {
		out = short.run(t, "revert", "/k/", "--prefix", "--yes", ago)
		equal(t, out.Code, 1)
		if !regexp.MustCompile(choices).MatchString(out.Stderr) {
			return errors.New(out.Stderr)
		}
		return nil
	})
	equal(t, r.write(), last)
}
