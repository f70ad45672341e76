package storeactor

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/rs/zerolog"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
)

var errStranger = errors.New("a stranger")

// countingPolicy is the number of records in the auth buckets. It refuses the user "stranger".
type countingPolicy uint64

func loadCountingPolicy(records []proto.BucketWrite) (proto.AuthPolicy, error) {
	return countingPolicy(len(records)), nil
}

func (countingPolicy) Enabled() bool      { return true }
func (p countingPolicy) Revision() uint64 { return uint64(p) }

func (countingPolicy) CheckEntry(who proto.Identity, _ *pb.InternalRaftRequest, _ proto.LeaseKeys) error {
	if who.User == "stranger" {
		return errStranger
	}
	return nil
}

func (p countingPolicy) Apply(index proto.Index, r *pb.InternalRaftRequest) (proto.AuthOutcome, error) {
	if r.Authenticate != nil {
		return proto.AuthOutcome{Policy: p, Login: &proto.Login{Index: index}}, nil
	}
	name := r.AuthRoleAdd.Name
	write := record(proto.BucketAuthRoles, name, fmt.Sprintf("\x0a%c%s", len(name), name))
	return proto.AuthOutcome{Policy: p + 1, Writes: []proto.BucketWrite{write}}, nil
}

func roleAddOf(name string) *pb.InternalRaftRequest {
	return &pb.InternalRaftRequest{AuthRoleAdd: &pb.AuthRoleAddRequest{Name: name}}
}

func TestAuth_PolicyIsPublishedInstalledAndRestored(t *testing.T) {
	said := make(chan string, 8)
	var s *boltStore
	s = newBoltStore(t, Config{LoadAuth: loadCountingPolicy, Notify: Notify{
		Logins:      func(l []proto.Login) { said <- fmt.Sprintf("login %d at %d", l[0].Index, s.State().Applied) },
		AuthChanged: func() { said <- fmt.Sprint("policy ", s.State().Auth) },
	}})
	if s.do(roleAddOf("a"), &pb.InternalRaftRequest{Authenticate: &pb.InternalAuthenticateRequest{}}).Login == nil {
		t.Error("the result has no login")
	}
	leader := newBoltStore(t, Config{LoadAuth: loadCountingPolicy})
	leader.do(roleAddOf("b"), roleAddOf("c"), roleAddOf("d"))
	s.install(leader.snapshotFor(s))
	s.do(roleAddOf("e"))
	wantList(t, "notifications", []string{receive(t, said), receive(t, said), receive(t, said), receive(t, said)},
		"policy 2", "login 2 at 1", "policy 4", "policy 5")
	noError(t, errors.Join(s.Stop(s.ctx), s.file.Close()))
	if got := openBoltStore(t, s.path, Config{LoadAuth: loadCountingPolicy}, nil).State(); got.AuthRevision != 5 {
		t.Errorf("auth revision %d after a restart", got.AuthRevision)
	}
}

func TestAuth_EachSwitchIsLoggedOnce(t *testing.T) {
	var lines strings.Builder
	s := &store{machine: newRig(t).m, out: new(published), log: zerolog.New(&lines)}
	s.out.state.Store(s.machine.state())
	for _, enabled := range []bool{false, true, true, false, false} {
		s.machine.authEnabled = enabled
		s.publish(&output{})
	}
	for _, want := range []string{"enabled authentication", "disabled authentication"} {
		if strings.Count(lines.String(), want) != 1 {
			t.Errorf("want %q once in %s", want, &lines)
		}
	}
}

func TestAuth_AlarmsComeBeforePermissionsAndAllowAuthChanges(t *testing.T) {
	r, put := newRig(t), putOf("k", 1)
	r.m.setAuth(countingPolicy(1))
	put.Header, put.Put.Lease = &pb.RequestHeader{Username: "stranger"}, 9
	for alarm, want := range []error{errStranger, pb.AlarmType_NOSPACE: ErrNoSpace, pb.AlarmType_CORRUPT: ErrCorrupt} {
		r.must(&pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType(alarm)}})
		if _, err := r.run(put, true); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
		r.must(roleAddOf("r"))
	}
}

func TestAuth_DamagedRecordsAreRefused(t *testing.T) {
	for _, damage := range []proto.BucketWrite{
		record(proto.BucketAuthUsers, "u", "\xffsecret"), record(proto.BucketAuthRoles, "r", "\xff"),
		record(proto.BucketAuthUsers, "u", "\x0a\x06secret"),
	} {
		s := newBoltStore(t, Config{})
		s.send(nil, damage)
		s.do(putOf("k", 1))
		snapshot, err := s.PeerSnapshot(s.ctx)
		noError(t, err)
		content, err := io.ReadAll(snapshot)
		noError(t, errors.Join(err, snapshot.Close(), os.WriteFile(s.path+".received", content, 0o600)))
		_, inspected := InspectSnapshot(s.path + ".received")
		_, restored := Restore(fileWith(t, damage), 0)
		for _, err := range []error{inspected, restored} {
			if !errors.Is(err, ErrFileDamaged) || !strings.Contains(err.Error(), string(damage.Bucket)) ||
				strings.Contains(err.Error(), "secret") {
				t.Errorf("%q: %v", damage.Value, err)
			}
		}
	}
}
