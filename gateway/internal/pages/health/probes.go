package health

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/rs/zerolog"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/gateway/serving"
)

// check is one named check of /livez or /readyz. failure returns the reason why the check fails, or "" if it passes.
type check struct {
	name    string
	failure func(context.Context, State) string
}

// checkSpace is the name of the check for free space. It fails only when it is requested as /readyz/space. In /readyz
// it is just a warning, because a member without space may still serve reads and deletions.
const checkSpace = "space"

type probes struct {
	member  Member
	log     zerolog.Logger
	timeout time.Duration
	// These samplers limit the log lines about failed probes, because anybody may probe at any rate.
	checkLines, healthLines zerolog.Sampler

	successes, failures prometheus.Counter
	lastResult          *prometheus.GaugeVec
	results             *prometheus.CounterVec
}

// Routes returns the handlers of the probes by path, and registers their metrics. A probe fails after the timeout.
func Routes(
	m Member, timeout time.Duration, registry prometheus.Registerer, log zerolog.Logger,
) map[string]http.HandlerFunc {
	metrics := promauto.With(registry)
	p := &probes{member: m, log: log, timeout: timeout,
		checkLines:  &zerolog.BurstSampler{Burst: 1, Period: time.Second},
		healthLines: &zerolog.BurstSampler{Burst: 1, Period: time.Second},
		successes: metrics.NewCounter(prometheus.CounterOpts{Name: "etcd_server_health_success",
			Help: "The total number of successful health checks"}),
		failures: metrics.NewCounter(prometheus.CounterOpts{Name: "etcd_server_health_failures",
			Help: "The total number of failed health checks"}),
		lastResult: metrics.NewGaugeVec(prometheus.GaugeOpts{Name: "etcd_server_healthcheck",
			Help: "The result of each kind of healthcheck."}, []string{"type", "name"}),
		results: metrics.NewCounterVec(prometheus.CounterOpts{Name: "etcd_server_healthchecks_total",
			Help: "The total number of each kind of healthcheck."}, []string{"type", "name", "status"}),
	}
	routes := map[string]http.HandlerFunc{"/health": p.serveHealth}
	for kind, checks := range p.checks() {
		routes["/"+kind] = p.serveChecks(kind, false, checks...)
		for _, c := range checks {
			routes["/"+kind+"/"+c.name] = p.serveChecks(kind, true, c)
		}
	}
	return routes
}

// checks returns the checks of /livez and /readyz. The checks peers, disk and space do not exist in etcd.
func (p *probes) checks() map[string][]check {
	return map[string][]check{
		// A member that is starting or stopping is alive: a restart would not help it.
		"livez": {{"serializable_read", p.alive}},
		"readyz": {
			{"data_corruption", func(_ context.Context, s State) string {
				return when(s.alarmed(pb.AlarmType_CORRUPT), "alarm activated: CORRUPT")
			}},
			{"serializable_read", func(ctx context.Context, s State) string { return p.clientRead(ctx, s, false) }},
			{"linearizable_read", func(ctx context.Context, s State) string { return p.clientRead(ctx, s, true) }},
			{"non_learner", func(_ context.Context, s State) string {
				return when(s.Raft.Learner && !s.ReadOnlyLearner, "not ready: local node is learner")
			}},
			{"peers", func(_ context.Context, s State) string { return s.AwaitedPeer }},
			{"disk", func(_ context.Context, s State) string { // raft's CheckQuorum misses the leader's own disk
				return when(s.Raft.DiskStalledTicks > 0,
					fmt.Sprintf("the disk of the log has not answered for %d heartbeat intervals", s.Raft.DiskStalledTicks))
			}},
			{checkSpace, func(_ context.Context, s State) string {
				return cmp.Or(when(s.alarmed(pb.AlarmType_NOSPACE),
					"alarm activated: NOSPACE: puts are refused until space is freed and the alarm is disarmed"),
					when(s.Raft.LogFull, "the disk of the log is full: writes are refused until space is freed on it"),
					when(s.DatabaseDiskFull, "the disk of the database file is full: writes are refused until there is space"))
			}},
		},
	}
}

// when returns text if the condition holds, and "" otherwise.
func when(condition bool, text string) string {
	if condition {
		return text
	}
	return ""
}

func (p *probes) read(ctx context.Context, linearizable bool) string {
	if err := p.member.Read(ctx, linearizable); err != nil {
		return cmp.Or(err.Error(), "the read failed")
	}
	return ""
}

// alive is the liveness check, which is a serializable read. It also passes if the member cannot use its database. A
// failed check would get the member restarted, and the quorum may need its vote.
func (p *probes) alive(ctx context.Context, s State) string {
	if s.Damaged {
		return ""
	}
	return p.read(ctx, false)
}

// clientRead reads a key, and returns the reason for a failure or "". It also fails in the states in which the member
// would hold back or reject a client's read.
func (p *probes) clientRead(ctx context.Context, s State, linearizable bool) string {
	switch {
	case s.Stopping:
		return "the member is stopping"
	case s.Detached:
		return serving.DetachedAdvice
	case s.Damaged:
		return serving.DamagedAdvice
	case s.Blocker != "" && linearizable:
		return "the member has found no quorum: " + s.Blocker
	case s.Alone:
		return "the member is starting, and serves only stale data until it has found a quorum"
	case !s.Ready && s.Raft.Learner:
		return "the member is starting as a learner, and serves no request yet"
	case !s.Ready:
		return "the member is starting, and serves no request until it has found a quorum"
	case s.Behind && linearizable:
		return "the member cannot keep up with the cluster" + when(s.Raft.DiskStalledTicks > 0, ": its disk is stalled")
	}
	return p.read(ctx, linearizable)
}

// serveChecks returns a handler that runs the checks. The response lists each result if a check has failed or the URL
// has ?verbose. byName is set for the route of a single check, such as /readyz/disk, where ?exclude is ignored.
func (p *probes) serveChecks(kind string, byName bool, checks ...check) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), p.timeout)
		defer cancel()
		query := r.URL.Query()
		var lines strings.Builder
		var failed []string
		for _, c := range checks {
			if !byName && slices.Contains(query["exclude"], c.name) {
				continue
			}
			value, result := 0.0, "error"
			switch reason := c.failure(ctx, p.member.State()); {
			case reason == "":
				value, result = 1, "success"
				lines.WriteString("[+]" + c.name + " ok\n")
			case c.name == checkSpace && !byName:
				lines.WriteString("[!]" + c.name + " warns: " + reason + "\n")
			default:
				failed = append(failed, c.name+" failed: "+reason)
				lines.WriteString("[-]" + c.name + " failed: " + reason + "\n")
			}
			p.lastResult.WithLabelValues(kind, c.name).Set(value)
			p.results.WithLabelValues(kind, c.name, result).Inc()
		}
		if failed != nil {
			if p.checkLines.Sample(zerolog.WarnLevel) {
				p.log.Warn().Strs("checks", failed).Msg("serving /" + kind + " false")
			}
			http.Error(w, lines.String(), http.StatusServiceUnavailable)
			return
		}
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		w.Header().Set("X-Content-Type-Options", "nosniff")
		_, _ = io.WriteString(w, when(query.Has("verbose"), lines.String())+"ok\n")
	}
}

func (p *probes) serveHealth(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	reason := p.unhealthy(r.Context(), query["exclude"], query.Get("serializable") == "true")
	if reason == "" {
		p.successes.Inc()
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		_, _ = io.WriteString(w, `{"health":"true","reason":""}`)
		return
	}
	p.failures.Inc()
	if p.healthLines.Sample(zerolog.WarnLevel) {
		p.log.Warn().Str("reason", reason).Msg("serving /health false")
	}
	quoted, _ := json.Marshal(reason) // strings always encode
	http.Error(w, `{"health":"false","reason":`+string(quoted)+`}`, http.StatusServiceUnavailable)
}

// unhealthy returns why /health fails, or "". It checks alarms, then the leader, then a read.
func (p *probes) unhealthy(ctx context.Context, exclude []string, serializable bool) (reason string) {
	s := p.member.State()
	for _, a := range s.Alarms {
		switch {
		case slices.Contains(exclude, a.Alarm.String()):
		case a.Alarm == pb.AlarmType_NOSPACE, a.Alarm == pb.AlarmType_CORRUPT:
			return "ALARM " + a.Alarm.String()
		default:
			return "ALARM UNKNOWN"
		}
	}
	ctx, cancel := context.WithTimeout(ctx, p.timeout)
	defer cancel()
	switch {
	case s.diskFull() && !slices.Contains(exclude, pb.AlarmType_NOSPACE.String()):
		return "DISK FULL" // a full disk raises no alarm, because the condition clears by itself
	case serializable:
		reason = p.alive(ctx, s)
	case s.Raft.Leader == 0:
		return "RAFT NO LEADER"
	default:
		reason = p.clientRead(ctx, s, true)
	}
	return when(reason != "", "RANGE ERROR:"+reason)
}
