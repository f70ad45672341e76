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
	"troupe/storeactor/internal/modelfile"
	"troupe/storeactor/internal/mvcc"
	"troupe/storeactor/internal/storetest"
)

func TestAuth_PolicyIsPublishedInstalledAndRestored(t *testing.T) {
	said := make(chan string, 8)
	var s *boltStore
	s = newBoltStore(t, Config{LoadAuth: storetest.LoadCountingPolicy, Notify: Notify{
		Logins:      func(l []proto.Login) { said <- fmt.Sprintf("login %d at %d", l[0].Index, s.State().Applied) },
		AuthChanged: func() { said <- fmt.Sprint("policy ", s.State().Auth) },
	}})
	login := &pb.InternalRaftRequest{Authenticate: &pb.InternalAuthenticateRequest{}}
	if s.do(storetest.RoleAddOf("a"), login).Login == nil {
		t.Error("the result has no login")
	}
	leader := newBoltStore(t, Config{LoadAuth: storetest.LoadCountingPolicy})
	leader.do(storetest.RoleAddOf("b"), storetest.RoleAddOf("c"), storetest.RoleAddOf("d"))
	s.install(leader.snapshotFor(s))
	s.do(storetest.RoleAddOf("e"))
	storetest.WantList(t, "notifications", []string{storetest.Receive(t, said), storetest.Receive(t, said),
		storetest.Receive(t, said), storetest.Receive(t, said)},
		"policy 2", "login 2 at 1", "policy 4", "policy 5")
	storetest.NoError(t, errors.Join(s.Stop(s.ctx), s.file.Close()))
	if got := openBoltStore(t, s.path, Config{LoadAuth: storetest.LoadCountingPolicy},
		nil, nil).State(); got.AuthRevision != 5 {
		t.Errorf("auth revision %d after a restart", got.AuthRevision)
	}
}

// switchedPolicy is a policy that may be off.
type switchedPolicy struct {
	storetest.CountingPolicy
	enabled bool
}

func (p switchedPolicy) Enabled() bool { return p.enabled }

func TestAuth_EachSwitchIsLoggedOnce(t *testing.T) {
	var lines strings.Builder
	s := &store{machine: machineOn(t, modelfile.NewModelFile(modelfile.ModelOptions{}), 0), out: new(published),
		log: zerolog.New(&lines)}
	s.out.state.Store(s.machine.State())
	for _, enabled := range []bool{false, true, true, false, false} {
		load := func([]proto.BucketWrite) (proto.AuthPolicy, error) { return switchedPolicy{enabled: enabled}, nil }
		storetest.NoError(t, s.machine.LoadAuth(load, &mvcc.Restored{}))
		s.publish(&mvcc.Output{})
	}
	for _, want := range []string{"enabled authentication", "disabled authentication"} {
		if strings.Count(lines.String(), want) != 1 {
			t.Errorf("want %q once in %s", want, &lines)
		}
	}
}

func TestAuth_DamagedRecordsAreRefused(t *testing.T) {
	for _, damage := range []proto.BucketWrite{
		storetest.Record(proto.BucketAuthUsers, "u", "\xffsecret"), storetest.Record(proto.BucketAuthRoles, "r", "\xff"),
		storetest.Record(proto.BucketAuthUsers, "u", "\x0a\x06secret"),
	} {
		s := newBoltStore(t, Config{})
		s.send(nil, damage)
		s.do(storetest.PutOf("k", 1))
		snapshot, err := s.PeerSnapshot(s.ctx)
		storetest.NoError(t, err)
		content, err := io.ReadAll(snapshot)
		storetest.NoError(t, errors.Join(err, snapshot.Close(), os.WriteFile(s.path+".received", content, 0o600)))
		_, inspected := InspectSnapshot(s.path + ".received")
		_, restored := Restore(storetest.FileWith(t, damage), 0)
		for _, err := range []error{inspected, restored} {
			if !errors.Is(err, ErrFileDamaged) || !strings.Contains(err.Error(), string(damage.Bucket)) ||
				strings.Contains(err.Error(), "secret") {
				t.Errorf("%q: %v", damage.Value, err)
			}
		}
	}
}
