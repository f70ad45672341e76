//go:build slow

package upgrade

import (
	"context"
	"path/filepath"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// A release with the mirror's checkpoint has KIND.zip for this kind.
const mirrorKind = "mirror"

// mirrored is two clusters of one, and the troupectl that copies the prefix app/ from one to the other.
type mirrored struct {
	source, destination *clustertest.Member
	program             string
}

func startMirrored(t *testing.T, root, program string) mirrored {
	start := func(name string) *clustertest.Member {
		c := newSole(t, root)
		m := c.Members[0]
		m.Dir, m.PeerURL = filepath.Join(root, name), "unix://"+name+":2380"
		setArgs(c, c.Members)
		c.Start(t)
		return m
	}
	return mirrored{source: start("source"), destination: start("destination"), program: program}
}

func (p mirrored) copyOnce(t *testing.T, wantCode int) {
	t.Helper()
	args := []string{"make-mirror", "--once", "--prefix", "app/", "--dial-timeout=1m", "--command-timeout=1m",
		"--endpoints", p.source.URL, p.destination.URL}
	if out := harness.Run(t, harness.Command{Program: p.program, Args: args}); out.Code != wantCode {
		t.Fatalf("got %+v, want the exit code %d", out, wantCode)
	}
}

func (p mirrored) requireCopy(t *testing.T, want ...string) {
	t.Helper()
	var got []string
	clustertest.Retry(t, "read the copy", func(ctx context.Context) error {
		r, err := p.destination.API.Range(ctx, &pb.RangeRequest{Key: []byte("app/"), RangeEnd: []byte("app0")})
		for _, kv := range r.GetKvs() {
			got = append(got, string(kv.Key)+"="+string(kv.Value))
		}
		return err
	})
	if !slices.Equal(got, want) {
		t.Fatalf("the copy has %q, want %q", got, want)
	}
}

func set(t *testing.T, m *clustertest.Member, key, value string) {
	t.Helper()
	clustertest.Retry(t, "put "+key, func(ctx context.Context) error {
		_, err := m.API.Put(ctx, &pb.PutRequest{Key: []byte(key), Value: []byte(value)})
		return err
	})
}

// writeMirror stores a copy in which somebody else has put a key between two of the mirror's writes, and a source that
// has deleted a key since.
func writeMirror(t *testing.T, release string) {
	root := t.TempDir()
	p := startMirrored(t, root, releasedTroupectl())
	set(t, p.source, "app/deleted", "source")
	p.copyOnce(t, 0)
	set(t, p.destination, "app/foreign", "destination")
	set(t, p.source, "app/kept", "source")
	p.copyOnce(t, 0)
	_, err := p.source.API.DeleteRange(harness.Context(t, clustertest.Timeout),
		&pb.DeleteRangeRequest{Key: []byte("app/deleted")})
	must(t, err)
	p.source.Terminate(t)
	p.destination.Terminate(t)
	pack(t, root, filepath.Join(release, mirrorKind+".zip"))
}

// A mirror without its checkpoint would keep the deleted key, and overwrite the foreign one.
func TestMirror_GoesOnFromItsCheckpoint(t *testing.T) {
	harness.Slow(t)
	forEachFixture(t, []string{mirrorKind}, func(t *testing.T, _, root, _ string) {
		const wouldUndo = 5
		p := startMirrored(t, root, harness.TroupeCtlPath(t))
		p.copyOnce(t, 0)
		p.requireCopy(t, "app/foreign=destination", "app/kept=source")
		set(t, p.source, "app/foreign", "source")
		p.copyOnce(t, wouldUndo)
		p.requireCopy(t, "app/foreign=destination", "app/kept=source")
	})
}
