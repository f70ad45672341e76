package actors

import (
	"context"
	"time"
)

// mailbox is the interface through which Ref and Self use an actor's box, the struct that holds the actor's queues and
// run state. box is the only implementation.
//
// The interface saves compile time. Go compiles all methods of a generic type again in each package that can reach the
// type through fields and signatures, even unexported ones. Behind an interface, a box is compiled only in the package
// that spawns its actor. To keep it so, no method signature here may contain a generic type that leads back to box.
type mailbox[M any] interface {
	actorName() string
	actorSystem() *System
	send(at Lane, m M, quiet bool) error
	offer(ctx context.Context, at Lane, m M) error
	signal()
	backlog(at Lane) (messages int, bytes int64)
	retire()
	stop(ctx context.Context) error

	// Self uses the methods below. generation identifies the calling Behavior, because a Behavior that a restart has
	// replaced may still hold its Self.
	listen(at Lane, on bool)
	hold(on bool)
	arm(generation uint32, name string, d time.Duration, m M) (stop func())
	disarm(generation uint32, name string)
	armed(generation uint32, name string) bool
	startJob(generation uint32, spec Job[M])
	cancelJob(name string, cause error)
}

func (b *box[M]) actorName() string { return b.name }

func (b *box[M]) actorSystem() *System { return b.sys }

func (b *box[M]) backlog(at Lane) (messages int, bytes int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return int(b.at(at).n), b.at(at).bytes
}
