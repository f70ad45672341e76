package gateway

import (
	"errors"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"troupe/authactor"
	"troupe/raftactor"
)

// newStandaloneEdge serves a gateway without Config.Serving, which runs its own member actor.
func newStandaloneEdge(t *testing.T, configure func(*Config)) *edge {
	t.Helper()
	fake, log := newFakeRoom(), &lockedBuffer{}
	cfg := testConfig(fake, log)
	cfg.ElectionTimeout = 20 * time.Millisecond
	configure(&cfg)
	s, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return serveEdge(t, s, fake, log)
}

func (e *edge) awaitHealth(t *testing.T, want healthpb.HealthCheckResponse_ServingStatus) {
	t.Helper()
	eventually(t, want.String(), func() bool {
		r, _ := healthpb.NewHealthClient(e.conn).Check(within(t), &healthpb.HealthCheckRequest{})
		return r.GetStatus() == want
	})
}

func TestStandalone_ServesFromSetReadyUntilDrain(t *testing.T) {
	e := newStandaloneEdge(t, func(c *Config) { c.ElectionTimeout = time.Minute })
	e.awaitHealth(t, healthpb.HealthCheckResponse_NOT_SERVING)
	e.SetReady()
	e.awaitHealth(t, healthpb.HealthCheckResponse_SERVING)
	kv := pb.NewKVClient(e.conn)
	if _, err := kv.Put(within(t), &pb.PutRequest{Key: []byte("k")}); err != nil {
		t.Fatal(err)
	}
	if r, err := kv.Range(within(t), &pb.RangeRequest{Key: []byte("k")}); err != nil || r.Count != 1 {
		t.Fatalf("%v, %v", r, err)
	}
	e.Drain()
	if _, err := kv.Put(within(t), &pb.PutRequest{Key: []byte("k")}); err == nil {
		t.Error("a put was served after Drain")
	}
}

func TestStandalone_HealthFollowsTheConfig(t *testing.T) {
	for name, c := range map[string]struct {
		configure func(*Config)
		set       func(fake *fakeRoom, broken bool)
	}{
		"no leader": {func(*Config) {}, func(fake *fakeRoom, broken bool) {
			if fake.status.Leader = 7; broken {
				fake.status.Leader = 0
			}
		}},
		"ProbeQuorum": {func(c *Config) { c.ProbeQuorum = true }, func(fake *fakeRoom, broken bool) {
			if fake.readErr = nil; broken {
				fake.readErr = raftactor.ErrTimeout
			}
		}},
		"HideLearner": {func(c *Config) { c.HideLearner = true }, func(fake *fakeRoom, broken bool) {
			fake.status.Learner = broken
		}},
	} {
		t.Run(name, func(t *testing.T) {
			e := newStandaloneEdge(t, c.configure)
			e.SetReady()
			e.awaitHealth(t, healthpb.HealthCheckResponse_SERVING)
			e.room.set(func() { c.set(e.room, true) })
			e.awaitHealth(t, healthpb.HealthCheckResponse_NOT_SERVING)
			e.room.set(func() { c.set(e.room, false) })
			e.awaitHealth(t, healthpb.HealthCheckResponse_SERVING)
		})
	}
}

func TestNew_RefusesAuthWithAWatchThatChecksNoPermissions(t *testing.T) {
	cfg := testConfig(newFakeRoom(), &lockedBuffer{})
	cfg.Auth = new(authactor.Client)
	if _, err := New(cfg); !errors.Is(err, ErrBadConfig) {
		t.Errorf("New returned %v", err)
	}
}
