package node

import (
	"github.com/rs/zerolog"

	"troupe/cmd/node/internal/sockets"
)

// logServing says what is served where, and what state the member is in that an operator should know of.
func logServing(log zerolog.Logger, t *Troupe, bound *sockets.Listeners) {
	state := t.Store.State()
	log.Info().Str("local-member-id", t.Meta.Member.String()).Str("cluster-id", t.Meta.Cluster.String()).
		Uint64("raft-term", uint64(t.Raft.Status().Term)).Int64("revision", int64(state.Revision)).
		Int64("compact-revision", int64(state.Compacted)).Int64("db-size-bytes", t.Store.Sizes().Total).
		Msg("ready to serve client requests")
	traffic := "grpc+http"
	if len(bound.Pages) > 0 {
		traffic = "grpc"
	}
	line := func(l *sockets.Socket) *zerolog.Event {
		return log.Info().Str("address", l.Addr().String()).Bool("tls", l.Secure).Bool("plaintext", l.Plain)
	}
	// Launchers wait for these phrases of etcd. A port that has both schemes gets both.
	sayClients := func(group []*sockets.Socket, traffic string) {
		for _, l := range group {
			if l.Plain {
				line(l).Str("traffic", traffic).Msg("serving client traffic insecurely; this is strongly discouraged!")
			}
			if l.Secure {
				line(l).Str("traffic", traffic).Msg("serving client traffic securely")
			}
		}
	}
	say := func(group []*sockets.Socket, message string) {
		for _, l := range group {
			line(l).Msg(message)
		}
	}
	sayClients(bound.Clients, traffic)
	sayClients(bound.Pages, "http")
	say(bound.Peers, "serving peer traffic")
	say(bound.Metrics, "serving metrics and health")
	say(bound.Debug, "serving debug pages; they show keys, so the address should be private")
	for _, a := range state.Alarms {
		log.Warn().Str("alarm", a.Type.String()).Stringer("member-id", a.Member).
			Str("member-name", state.Membership.NameOf(a.Member)).
			Msg("an alarm is raised: writes are refused until its cause is gone and it is disarmed; run `troupectl doctor`")
	}
}
