package transport

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/transport/internal/codec"
)

// peer is the state that a peer's actors, stream readers and request handlers share.
type peer struct {
	t       *Transport
	id      proto.MemberID
	log     *limitedLog
	metrics *peerMetrics
	senders [codec.Kinds]actors.Ref[outgoing]
	urls    rotation
	status  status

	// ctx ends all I/O with the peer.
	ctx    context.Context
	cancel context.CancelFunc

	name    atomic.Pointer[string] // nil until the membership has one
	blocker atomic.Pointer[string] // why requests fail although the peer is running

	member          atomic.Bool  // false for a sender that is not in the membership
	isTroupe        atomic.Bool  // whether the peer's latest stream had headerTroupe
	etcdStreams     atomic.Int32 // open streams from the peer without headerTroupe
	suspected       atomic.Bool  // suspect is checking whether the peer is down
	sendingSnapshot atomic.Bool
	writers         [codec.Kinds]atomic.Pointer[streamWriter]
	pipelineFailed  atomic.Pointer[time.Time]
	posted          atomic.Bool // the last pipeline request succeeded
	epochs          [codec.Kinds]atomic.Pointer[epoch]
	stoppedSenders  atomic.Int32
	transfer        atomic.Pointer[transfer] // the latest snapshot transfer to the peer
	lastHeard       time.Time                // guarded by Transport.mu
}

// newPeer starts a peer's actors. The caller holds mu.
func (t *Transport) newPeer(id proto.MemberID) *peer {
	p := &peer{t: t, id: id, metrics: newPeerMetrics(t.cfg.Member, id)}
	p.log = newLimitedLog(t.log.With().Stringer("remote-peer-id", id).Logger().
		Hook(zerolog.HookFunc(func(e *zerolog.Event, _ zerolog.Level, _ string) { p.addName("remote-peer-name", e) })))
	p.status.log, p.status.metrics = p.log, p.metrics
	p.ctx, p.cancel = context.WithCancel(t.ctx)
	p.spawnSender(codec.Messages, "raft/peer/"+id.String())
	p.spawnSender(codec.Appends, "raft/peer/"+id.String()+"/appends")
	return p
}

func (p *peer) spawnSender(kind codec.Kind, name string) {
	t := p.t
	p.nextEpoch(kind)
	spec := actors.Spec[outgoing]{
		Name: name, Kind: "raft/peer", Policy: mailbox, Pinned: true,
		Behavior: func() actors.Behavior[outgoing] {
			return &sender{peer: p, kind: kind, posts: make(chan struct{}, pipelineSendsMax)}
		},
		Tick:    func(int) outgoing { return outgoing{} },
		Stopped: func(error) { t.tasks.Done() },
	}
	t.tasks.Add(1)
	t.spawned++
	var err error
	if p.senders[kind], err = t.system.Spawn(spec); errors.Is(err, actors.ErrNameTaken) {
		// The peer was dropped a moment ago, and its previous actor is still stopping.
		spec.Name = fmt.Sprintf("%s.%d", spec.Name, t.spawned)
		p.senders[kind], err = t.system.Spawn(spec)
	}
	actors.Must(err == nil, "start peer actor: %v", err)
}

// knownName returns the peer's name, or "". p may be nil.
func (p *peer) knownName() string {
	if p == nil || p.name.Load() == nil {
		return ""
	}
	return *p.name.Load()
}

// addName adds the peer's name to a log line, if the name is known. p may be nil.
func (p *peer) addName(field string, e *zerolog.Event) *zerolog.Event {
	if name := p.knownName(); name != "" {
		return e.Str(field, name)
	}
	return e
}

// setMember sets the name and the URLs from the membership. The first call starts the stream readers and the prober.
func (p *peer) setMember(name string, urls []string) {
	if name != "" {
		p.name.Store(&name)
	}
	changed := p.urls.set(baseURLs(urls))
	if p.member.Swap(true) {
		if changed {
			p.log.Info().Strs("remote-peer-urls", urls).Msg("updated remote peer")
		}
		return
	}
	p.log.Info().Strs("remote-peer-urls", urls).Msg("added remote peer")
	for kind := range codec.Kinds {
		p.t.tasks.Go(func() { p.readStreams(kind) })
	}
	p.t.tasks.Go(p.runProbes)
}

// retire shuts the peer down once its actors' mailboxes are empty, or after flushTimeout at the latest.
func (p *peer) retire() {
	for _, s := range p.senders {
		s.Retire()
	}
	time.AfterFunc(p.t.flushTimeout, p.cancel)
}

// enqueue puts o into the mailbox of one of the peer's two actors, and reports whether the mailbox accepted it.
func (p *peer) enqueue(o outgoing) bool {
	m := o.Message
	lane := actors.Control
	if m.GetType() == raftpb.MsgApp || m.GetType() == raftpb.MsgProp {
		lane = actors.Normal
	}
	kind := codec.Messages
	if m.GetType() == raftpb.MsgApp && (p.writers[codec.Appends].Load() != nil || p.writers[kind].Load() == nil) {
		kind = codec.Appends // unless only the message stream is open
	}
	err := p.senders[kind].Tell(lane, o)
	if errors.Is(err, actors.ErrFull) {
		p.metrics.sent.failures.Inc()
		p.log.problem("full").Stringer("message-type", m.GetType()).
			Msg("dropped internal Raft message since sending buffer is full (overloaded network)")
	}
	return err == nil
}
