package actors

import (
	"context"
	"time"
)

// mailbox is what Ref and Self need of a box, which is its only implementation.
//
// It exists for the compiler. Go compiles all methods of a generic type again in each package that can reach the type
// through fields and signatures, even unexported ones. Behind an interface, a box is compiled only where its actor is
// spawned. So no method here may name a generic type that leads back to box.
type mailbox[M any] interface {
	actorName() string
	actorSystem() *System
	send(at Lane, m M, quiet bool) error
	offer(ctx context.Context, at Lane, m M) error
	signal()
	backlog(at Lane) (messages int, bytes int64)
	retire()
	stop(ctx context.Context) error

	// These serve Self. generation says which behaviour calls, since one that was replaced may still hold its Self.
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
