package storeactor

import (
	"errors"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors"
	"troupe/actors/actorstest"
	"troupe/proto"
)

// errStranger is how a countingPolicy refuses.
var errStranger = errors.New("a stranger")

// countingPolicy is the number of records in the auth buckets. It refuses the user "stranger".
type countingPolicy uint64

// loadCountingPolicy is a loader for countingPolicy.
func loadCountingPolicy(records []proto.BucketWrite) (proto.AuthPolicy, error) {
	return countingPolicy(len(records)), nil
}

// Enabled implements proto.AuthPolicy.
func (countingPolicy) Enabled() bool { return true }

// Revision implements proto.AuthPolicy.
func (p countingPolicy) Revision() uint64 { return uint64(p) }

// CheckEntry implements proto.AuthPolicy.
func (countingPolicy) CheckEntry(who proto.Identity, _ *pb.InternalRaftRequest, _ proto.LeaseKeys) error {
	if who.User == "stranger" {
		return errStranger
	}
	return nil
}

// Apply implements proto.AuthPolicy.
func (p countingPolicy) Apply(index proto.Index, r *pb.InternalRaftRequest) (proto.AuthOutcome, error) {
	if r.Authenticate != nil {
		return proto.AuthOutcome{Policy: p, Login: &proto.Login{Index: index}}, nil
	}
	name := r.AuthRoleAdd.Name
	write := record(proto.BucketAuthRoles, name, fmt.Sprintf("\x0a%c%s", len(name), name))
	return proto.AuthOutcome{Policy: p + 1, Writes: []proto.BucketWrite{write}}, nil
}

// errCrash is what a crash in the middle of a commit looks like to the committer.
var errCrash = errors.New("the machine crashed")

// confirmingLog confirms every commit at once.
type confirmingLog struct{}

// ConfirmCommit implements CommitLog.
func (confirmingLog) ConfirmCommit(_ proto.Index, done func(error)) { done(nil) }

// crashStage is the actor system in which all lives of all seeds are played, one after the other: making one is dear.
// Clock and dispatcher are those of the present life.
type crashStage struct {
	*actorstest.ManualClock
	*actorstest.Stepper
	sys  *actors.System
	died func(reason any)
}

// newCrashStage makes a stage with seed 0.
func newCrashStage() *crashStage {
	s := &crashStage{}
	s.reset(0)
	s.sys = actors.NewSystem(actors.Config{
		Name: "test", Clock: s, Dispatcher: s, Fatal: func(_ string, reason any, _ []byte) { s.died(reason) },
	})
	return s
}

// reset begins a life.
func (s *crashStage) reset(seed uint64) {
	s.ManualClock, s.Stepper = actorstest.NewManualClock(), actorstest.NewStepper(seed)
}

// discard is a waiter that does not look.
type discard struct{}

// Send implements proto.Answer.
func (discard) Send(*proto.Result) {}

// Fail implements proto.Answer.
func (discard) Fail(error) {}
