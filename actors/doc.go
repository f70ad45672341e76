// Package actors is the runtime: typed actors with bounded mailboxes, over the actor package of protoactor-go, which
// nobody else imports.
//
// # An actor
//
// An actor is a Behavior, started by Spawn and reached through a Ref. Its three calls (Start, Handle, Stop) never
// overlap, so it owns its state without locks. Handle sees every admitted message once, in the order of its lane.
// Nothing that the library does is visible: no contexts, no process ids, no lifecycle messages. The example is a
// whole actor, and the place to start.
//
//	sender --Tell--> [ Control lane ]--+
//	sender --Tell--> [ Normal lane  ]--+--> turn: Handle(batch) --> Reply, Tell
//	Ref.Tick ------> ( counter )     --+
//
// # Addresses before start
//
// Reserve makes an actor's Ref and mailbox without starting it, so that two actors can be given each other's address.
// System.Wire does the same for every actor that a function spawns, and starts them when it returns.
//
// # Mailboxes
//
// A lane is bounded in messages and in bytes, and its policy says what the sender experiences at the bound:
//
//	Reject    ErrFull, at once                           reads of a watch's history, which are tried again
//	Block     Offer waits, Tell says ErrFull             password checks
//	Drop      nothing; the message is gone and counted   wake-ups of the member actor
//	Coalesce  merged into the waiting one of its key     renewals of a lease
//	Resync    one marker in the place of many            event batches, which can be read again
//	Batch     as Reject; a turn takes all that waits     proposals, peer messages, the WAL's group commit
//	Fair      ErrFull, for who has most waiting          the gates for writes and reads; least use goes first
//	Lanes     two of the above, Control before Normal
//	Resizable one of the above, with a changing bound    queues that follow the memory limit
//	Follow    nothing; a slow cursor falls off its ring  watch streams; see RingSet
//
// Storage comes from a pool shared by all mailboxes of a message type and goes back when a lane is empty, so that
// waking up allocates nothing and sleeping costs nothing. An idle actor costs about 700 bytes, the library's part,
// its name and its entry in two tables included (TestIdleActor_Memory measures it).
//
// # What waits and what never does
//
// Tell, Tick, Retire, timers, Go and completing a Reply never wait. Offer, Ref.Stop and Reply.Wait do, and belong to
// goroutines that are not actors; an actor that waits for an actor is a deadlock that nobody has met yet. An actor
// that needs an answer uses ReplyTo with a function that tells it to itself. Spawn waits for Start, which therefore
// must be short and must not need its spawner.
//
// # Jobs
//
// What takes long or may wait is a Job: Self.Go runs it beside the actor, and it ends as one message. An actor starts
// no goroutine in any other way. The runtime cancels a job when its actor ends, treats its panic as the actor's, and
// lists it in the statistics with its age. A job that has not called Progress for Job.StuckAfter makes its actor stuck.
//
// # Requests
//
// A request carries a Reply and implements Aborter. Whoever holds the message completes the reply exactly once. If Tell
// fails, the sender still holds it. If the actor stops, panics or restarts, the mailbox aborts what it holds. After a
// panic it aborts the messages of the lost turn too; the Reply itself tells which of them had been answered.
//
// # Panics
//
// A FailStop actor takes the process with it, and the stack printed is the one of the panic. StopActor and
// RestartActor are for actors that hold only one client's state. Spec.Stopped learns of every end.
//
// # Time and determinism
//
// Behaviours read time from Self.Now. Self.Arm sets a timer by name, which replaces an earlier one, and Self.After one
// without a name. A regular tick is System.Every with Ref.Tick, which a late actor gets as one message with a count.
// With actorstest.Stepper as the Dispatcher and actorstest.ManualClock as the Clock everything runs on one goroutine,
// one turn or job per step, chosen by a seed.
package actors
