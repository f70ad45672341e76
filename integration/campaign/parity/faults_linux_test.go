//go:build long

package parity

import (
	"context"
	"slices"
	"syscall"
	"time"

	"troupe/integration/campaign/parity/internal/wan"
)

const ms = time.Millisecond

// faultActions apply a fault, and undo it when ctx ends. A volume and the limits belong to the set-up instead.
var faultActions = map[string]func(r *run, ctx context.Context, f Fault){
	"latency": func(r *run, ctx context.Context, f Fault) {
		r.betweenMembers(f.Target, func(l *wan.Conditions) { l.Delay = level(f, 150*ms, 300*ms) })
		<-ctx.Done()
		r.betweenMembers(f.Target, func(l *wan.Conditions) { l.Delay = time.Duration(r.scenario.RoundTrip) * ms / 2 })
	},
	"jitter": func(r *run, ctx context.Context, f Fault) {
		r.betweenMembers(f.Target, func(l *wan.Conditions) { l.Jitter = level(f, 50*ms, 250*ms) })
		<-ctx.Done()
		r.betweenMembers(f.Target, func(l *wan.Conditions) { l.Jitter = 0 })
	},
	"loss": func(r *run, ctx context.Context, f Fault) {
		r.betweenMembers(f.Target, func(l *wan.Conditions) { l.Loss = level(f, 0.02, 0.1) })
		<-ctx.Done()
		r.betweenMembers(f.Target, func(l *wan.Conditions) { l.Loss = 0 })
	},
	"bandwidth": func(r *run, ctx context.Context, f Fault) {
		r.betweenMembers(f.Target, func(l *wan.Conditions) { l.BitsPerSecond = level(f, 20_000_000, 2_000_000) })
		<-ctx.Done()
		r.betweenMembers(f.Target, func(l *wan.Conditions) { l.BitsPerSecond = 0 })
	},
	"middlebox":    (*run).middlebox,
	"client-link":  (*run).clientLink,
	"firewall":     (*run).blockPort,
	"blocked-port": (*run).blockPort,
	"one-way": func(r *run, ctx context.Context, f Fault) {
		r.cutFor(ctx, level(f, 5*time.Second, faultTime), [2]wan.Host{wan.Host(f.Target), partner(f)})
	},
	"cut": func(r *run, ctx context.Context, f Fault) {
		a, b := wan.Host(f.Target), partner(f)
		r.cutFor(ctx, level(f, 5*time.Second, faultTime), [2]wan.Host{a, b}, [2]wan.Host{b, a})
	},
	"isolation": func(r *run, ctx context.Context, f Fault) {
		r.cutFor(ctx, level(f, 2500*ms, 6*time.Second), r.links(f.Target)...)
	},
	"dns": (*run).failNames,
	"syncs": func(r *run, ctx context.Context, f Fault) {
		for _, m := range r.targets(f) {
			m.server.SetSyncDelay(level(f, 100*ms, 700*ms))
			defer m.server.SetSyncDelay(0)
		}
		<-ctx.Done()
	},
	"pauses": func(r *run, ctx context.Context, f Fault) {
		for sleep(ctx, 4*time.Second) {
			for _, m := range r.targets(f) {
				m.signal(syscall.SIGSTOP)
			}
			sleep(ctx, level(f, 700*ms, 3*time.Second))
			for _, m := range r.targets(f) {
				m.signal(syscall.SIGCONT)
			}
		}
	},
}

// partner is the other end of a single link: the first leader, or a follower of it.
func partner(f Fault) wan.Host {
	if f.Target == 1 {
		return 2
	}
	return 1
}

// links returns both directions of a member's links to the others, or all links between members for 0.
func (r *run) links(target int) (links [][2]wan.Host) {
	for _, from := range r.members {
		for _, to := range r.members {
			if from != to && (target == 0 || target == int(from.host) || target == int(to.host)) {
				links = append(links, [2]wan.Host{from.host, to.host})
			}
		}
	}
	return links
}

func (r *run) change(links [][2]wan.Host, change func(*wan.Conditions)) {
	for _, l := range links {
		r.network.Change(l[0], l[1], change)
	}
}

func (r *run) betweenMembers(target int, change func(*wan.Conditions)) {
	r.change(r.links(target), change)
}

// clientLinks returns both directions between the clients and the members that a fault strikes.
func (r *run) clientLinks(f Fault) (links [][2]wan.Host) {
	for _, m := range r.targets(f) {
		links = append(links, [2]wan.Host{clientHost, m.host}, [2]wan.Host{m.host, clientHost})
	}
	return links
}

// cutFor cuts links after a second.
func (r *run) cutFor(ctx context.Context, d time.Duration, links ...[2]wan.Host) {
	sleep(ctx, time.Second)
	r.change(links, func(l *wan.Conditions) { l.Cut = true })
	sleep(ctx, d)
	r.change(links, func(l *wan.Conditions) { l.Cut = false })
}

func (r *run) middlebox(ctx context.Context, f Fault) {
	links := append(r.links(f.Target), r.clientLinks(f)...)
	r.change(links, func(l *wan.Conditions) { l.IdleLimit = level(f, 12*time.Second, 4*time.Second) })
	<-ctx.Done()
	r.change(links, func(l *wan.Conditions) { l.IdleLimit = 0 })
}

func (r *run) clientLink(ctx context.Context, f Fault) {
	r.change(r.clientLinks(f), func(l *wan.Conditions) {
		l.Delay, l.Loss, l.BitsPerSecond = level(f, 75*ms, 300*ms), level(f, 0, 0.02), level(f, 50_000_000, 10_000_000)
	})
	<-ctx.Done()
	r.change(r.clientLinks(f), func(l *wan.Conditions) { l.Delay, l.Loss, l.BitsPerSecond = 0, 0, 0 })
}

// inbound returns the links to a member: from one other member, or from all.
func (r *run) inbound(f Fault) [][2]wan.Host {
	return slices.DeleteFunc(r.links(f.Target), func(l [2]wan.Host) bool {
		return int(l[1]) != f.Target || !f.Harsh && l[0] != partner(f)
	})
}

// blockPort drops what is sent to a member's peer port, also on connections that are open.
func (r *run) blockPort(ctx context.Context, f Fault) {
	r.change(r.inbound(f), func(l *wan.Conditions) { l.BlockedPort = peerPort })
	<-ctx.Done()
	r.change(r.inbound(f), func(l *wan.Conditions) { l.BlockedPort = 0 })
}

// restartBehindFirewall leaves a member with only the connections that it has opened itself.
func (r *run) restartBehindFirewall(ctx context.Context, f Fault) error {
	m := r.targets(f)[0]
	if !slices.Contains(r.running(), m) { // it is absent, and returns while blockPort runs
		return nil
	}
	m.stop(syscall.SIGTERM)
	r.change(r.inbound(f), func(l *wan.Conditions) { l.BlockedPort = peerPort })
	if err := r.launch(m); err != nil {
		return err
	}
	if err := r.awaitServing(ctx, m); err != nil {
		return err
	}
	return r.elect(ctx, r.running()[0])
}

// failNames makes the name server deny every name, or fall silent.
func (r *run) failNames(ctx context.Context, f Fault) {
	r.resolver.Denies.Store(!f.Harsh)
	r.resolver.Silent.Store(f.Harsh)
	sleep(ctx, level(f, 8*time.Second, 14*time.Second))
	r.resolver.Denies.Store(false)
	r.resolver.Silent.Store(false)
}
