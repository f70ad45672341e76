package storetest

import (
	"errors"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors"
	"troupe/actors/actorstest"
	"troupe/proto"
)

// ErrStranger is how a CountingPolicy refuses.
var ErrStranger = errors.New("a stranger")

// CountingPolicy is the number of records in the auth buckets. It refuses the user "stranger".
type CountingPolicy uint64

// LoadCountingPolicy is a loader for CountingPolicy.
func LoadCountingPolicy(records []proto.BucketWrite) (proto.AuthPolicy, error) {
	return CountingPolicy(len(records)), nil
}

// Enabled implements proto.AuthPolicy.
func (CountingPolicy) Enabled() bool { return true }

// Revision implements proto.AuthPolicy.
func (p CountingPolicy) Revision() uint64 { return uint64(p) }

// CheckEntry implements proto.AuthPolicy.
func (CountingPolicy) CheckEntry(who proto.Identity, _ *pb.InternalRaftRequest, _ proto.LeaseKeys) error {
	if who.User == "stranger" {
		return ErrStranger
	}
	return nil
}

// Apply implements proto.AuthPolicy.
func (p CountingPolicy) Apply(index proto.Index, r *pb.InternalRaftRequest) (proto.AuthOutcome, error) {
	if r.Authenticate != nil {
		return proto.AuthOutcome{Policy: p, Login: &proto.Login{Index: index}}, nil
	}
	name := r.AuthRoleAdd.Name
	write := Record(proto.BucketAuthRoles, name, fmt.Sprintf("\x0a%c%s", len(name), name))
	return proto.AuthOutcome{Policy: p + 1, Writes: []proto.BucketWrite{write}}, nil
}

// ErrCrash is what a crash in the middle of a commit looks like to the committer.
var ErrCrash = errors.New("the machine crashed")

// ConfirmingLog confirms every commit at once.
type ConfirmingLog struct{}

// ConfirmCommit implements CommitLog.
func (ConfirmingLog) ConfirmCommit(_ proto.Index, done func(error)) { done(nil) }

// CrashStage is the actor system in which all lives of all seeds are played, one after the other: making one is dear.
// Clock and dispatcher are those of the present life.
type CrashStage struct {
	*actorstest.ManualClock
	*actorstest.Stepper
	Sys  *actors.System
	Died func(reason any)
	// Launch, if set, gets the long jobs.
	Launch func(run func())
}

// NewCrashStage makes a stage with seed 0.
func NewCrashStage() *CrashStage {
	s := &CrashStage{}
	s.Reset(0)
	s.Sys = actors.NewSystem(actors.Config{
		Name: "test", Clock: s, Dispatcher: s, Fatal: func(_ string, reason any, _ []byte) { s.Died(reason) },
	})
	return s
}

// Reset begins a life.
func (s *CrashStage) Reset(seed uint64) {
	s.ManualClock, s.Stepper = actorstest.NewManualClock(), actorstest.NewStepper(seed)
}

// Discard is a waiter that does not look.
type Discard struct{}

// Send implements proto.Answer.
func (Discard) Send(*proto.Result) {}

// Fail implements proto.Answer.
func (Discard) Fail(error) {}
