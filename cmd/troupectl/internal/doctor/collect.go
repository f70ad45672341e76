package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/actors"
	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/memberlist"
)

// probe collects the facts of one member.
type probe struct {
	*member
	env    *cli.Env
	client *clientv3.Client // nil unless the member responded to the first Status call
}

func collect(ctx context.Context, e *cli.Env, o options) (facts, error) {
	var f facts
	ctx = cli.ExpectDenial(ctx) // doctor skips a check that is denied to the user
	listed, err := o.findMembers(ctx)
	if errors.Is(err, cli.ErrSeveralClusters) {
		return f, err
	} else if err != nil {
		f.listError, listed = err.Error(), memberlist.Bare(e)
	}
	var probes []*probe
	for _, entry := range listed {
		m := &member{Member: entry}
		f.members, probes = append(f.members, m), append(probes, &probe{member: m, env: e})
	}
	debug := identifyDebugPorts(ctx, e, o.debugEndpoints)
	defer cli.Each(probes, func(_ int, p *probe) { p.close() })
	cli.Each(probes, func(_ int, p *probe) { p.connect(ctx) })
	cli.Each(probes, func(_ int, p *probe) { p.readPeerView(ctx, debug) })
	_ = actors.Pause(ctx, o.sample)
	cli.Each(probes, func(_ int, p *probe) {
		p.earlier = p.sample
		if p.reachable() {
			p.sample = p.takeSample(ctx, p.statusError)
		}
		p.read(ctx)
		if p.readError != "" { // scrape again, because a hanging disk write has had time to show in the metrics
			if later, err := p.scrape(ctx); err == nil {
				p.metrics = later
			}
		}
		p.readMigration(ctx)
		p.readAuthStatus(ctx)
		if p.statusError != "" && !p.follows() {
			p.probePeerPort(ctx)
			p.findAmongEndpoints(ctx)
		}
		if p.isTroupe() {
			p.readLoad(ctx, debug)
		} else if p.reachable() || !p.silent {
			p.handshakes(ctx)
		}
	})
	collectHashes(ctx, probes, o.hashTimeout, o.limits)
	f.records = measureRecords(ctx, probes, debug, o.limits)
	f.now = time.Now()
	return f, ctx.Err()
}

// connect tries the member's endpoints in order, and takes the first sample at the first endpoint where the member
// responds.
func (p *probe) connect(ctx context.Context) {
	p.statusError = memberlist.NoEndpoint
	for _, p.endpoint = range p.Endpoints {
		var err error
		p.client, err = p.env.Member(ctx, p.endpoint)
		p.signs = signs{}
		if found, ok := errors.AsType[*cli.Finding](err); ok {
			p.signs = signs{clientTLS: found.BadCertificate, silent: found.Silent, waiting: found.Waiting,
				unreached: !found.Reachable}
		}
		p.sample = p.takeSample(ctx, memberlist.Reason(err))
		if p.statusError != "" {
			p.close()
		}
		if p.reachable() || p.waiting != "" {
			return
		}
	}
}

func (p *probe) close() {
	if p.client != nil {
		_ = p.client.Close()
		p.client = nil
	}
}

// takeSample reads the member's status and metrics. If p.client is nil, clientError is the reason, and becomes the
// sample's statusError.
func (p *probe) takeSample(ctx context.Context, clientError string) sample {
	s := sample{statusError: clientError}
	var err error
	if p.client != nil {
		s.state, err = p.status(ctx)
		s.statusError = memberlist.Reason(err)
	}
	if p.otherCluster != "" { // skip the metrics, because the other cluster's member may have the same member ID
		return s
	}
	if s.metrics, err = p.scrape(ctx); err != nil {
		if p.waiting != "" && p.otherMember == "" {
			s.startupServerMetrics = s.metrics
		}
		s.metrics, s.metricsError = nil, err.Error()
	} else if s.state == nil {
		s.state = s.metrics.state()
	} else {
		s.state.quota = cmp.Or(s.state.quota, s.metrics.state().quota) // the status of older etcd versions has no quota
	}
	if s.metrics.number("troupe_archive_failing") == 1 {
		s.backupReason = p.backupReason(ctx)
	}
	return s
}

// alarmText matches an alarm among the errors in a Status response. doctor does not use the Alarm RPC, because that
// needs a quorum, and on etcd it writes a raft entry.
var alarmText = regexp.MustCompile(`^(?:memberID:\s*(\d+)\s+)?alarm:\s*(\w+)`)

func (p *probe) status(ctx context.Context) (*state, error) {
	ctx, cancel := p.env.Timeout(ctx)
	defer cancel()
	r, err := pb.NewMaintenanceClient(p.client.ActiveConnection()).Status(ctx, &pb.StatusRequest{})
	if err != nil {
		return nil, err
	}
	id := r.GetHeader().GetMemberId()
	err = p.identify(memberlist.Hex(id))
	if cluster := memberlist.Hex(r.GetHeader().GetClusterId()); p.Cluster != "" && cluster != p.Cluster {
		p.otherCluster, err = cluster, fmt.Errorf("a member of another cluster, %s, answers at %s", cluster, p.endpoint)
	}
	if err != nil {
		return nil, err
	}
	s := &state{version: r.Version, hasLeader: r.Leader != 0, isLeader: r.Leader == id, committed: r.RaftIndex,
		applied: r.RaftAppliedIndex, revision: r.GetHeader().GetRevision(), size: r.DbSize, inUse: r.DbSizeInUse,
		quota: r.DbSizeQuota}
	for _, text := range r.Errors {
		if match := alarmText.FindStringSubmatch(text); match != nil {
			owner, _ := strconv.ParseUint(match[1], 10, 64) // the text omits a member ID of 0
			s.alarms = append(s.alarms, alarm{memberlist.Hex(owner), match[2]})
		}
	}
	return s, nil
}

func (p *probe) scrape(ctx context.Context) (metrics, error) {
	// The gRPC call has timed out, so use a short timeout. A starting member serves its metrics at once, and a frozen
	// member never does.
	if p.silent && !p.reachable() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, p.env.ProbeTimeout())
		defer cancel()
	}
	page, err := p.env.Get(ctx, p.endpoint, "/metrics")
	if err != nil {
		return nil, err
	}
	m, err := parseMetrics(page)
	if err != nil {
		return nil, err
	}
	if p.PeerURLs == nil { // there is no member list that tells whether this is a learner
		p.Learner = m.number("etcd_server_is_learner") == 1
	}
	return m, p.identify(label(m.first("etcd_server_id"), "server_id"))
}

// identify returns an error unless id, the member ID in a response, belongs to the probed member. Another member may
// respond because of a load balancer or a wrong advertised URL. If the probed member's ID is not known yet, identify
// stores id.
func (p *probe) identify(id string) error {
	if id == "" {
		return fmt.Errorf("%s is not a member", p.endpoint)
	}
	p.ID = cmp.Or(p.ID, id)
	if id != p.ID {
		p.otherMember = id
		return fmt.Errorf("another member, %s, answers at %s", id, p.endpoint)
	}
	return nil
}

// read checks whether the member completes a linearizable read. It reads the member list, which needs no permission on
// any key.
func (p *probe) read(ctx context.Context) {
	if !p.serves() {
		return
	}
	ctx, cancel := p.env.Timeout(ctx)
	defer cancel()
	r, err := pb.NewClusterClient(p.client.ActiveConnection()).MemberList(ctx, &pb.MemberListRequest{Linearizable: true})
	p.listed, p.readError = r.GetMembers(), memberlist.Reason(err)
}
