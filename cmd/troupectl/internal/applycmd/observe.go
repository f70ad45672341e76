package applycmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/cmd/troupectl/internal/clusterdir"
	"troupe/cmd/troupectl/internal/planner"
)

// facts holds the planner's input, together with the members' client URLs.
type facts struct {
	planner.World
	// endpoints maps each host's address to the client URL of its member.
	endpoints map[string]string
	// confirming is the endpoint that returned the newest member list. If any endpoint has a quorum, this endpoint does.
	confirming string
}

// observe reads the current state of the cluster directory, the cluster and the hosts.
//
// The cluster must be read before the hosts. Suppose that the hosts came first, and that the new member m3 started
// between the two reads. Its host would show no data, while the member list would show that m3 has started. m3 would
// then look like a member that has lost its data.
func (r *run) observe(ctx context.Context) (facts, error) {
	w, err := r.dir.Describe()
	if err != nil {
		return facts{}, err
	}
	w.Flags = r.flags
	f := facts{World: w, endpoints: map[string]string{}}
	var addresses, endpoints []string
	for _, m := range r.dir.Members {
		addresses = append(addresses, m.Host)
		endpoints = append(endpoints, m.ClientURL())
		f.endpoints[m.Host] = m.ClientURL()
	}
	r.connect(ctx, addresses)
	responses := r.cluster.ask(ctx, endpoints)
	r.observeHosts(ctx, f.Hosts)
	// If all members are being replaced, only the revoked members can return the member list.
	if best(responses).members == nil {
		var former []string
		for _, revoked := range f.Undelivered() {
			former = append(former, r.dir.FormerURLs(revoked)...)
		}
		responses = r.askFurther(ctx, responses, former)
	}
	if err := r.addMemberEntries(ctx, &f, responses); err != nil {
		return f, err
	}
	if f.Directory.Unfounded && !f.Directory.Record.Bootstrapped && !slices.ContainsFunc(f.Hosts,
		func(h planner.Host) bool { return h.Data || h.MarksBootstrap }) {
		f.Directory.Backup = r.inspectBucket(ctx)
	}
	f.Directory.WrongKeys = r.checkBucketKeys(ctx, f.Hosts)
	return f, ctx.Err()
}

func (r *run) observeHosts(ctx context.Context, all []planner.Host) {
	inParallel(all, func(i int, h planner.Host) {
		if etcd, found := r.dir.EtcdHost(h.Address); found {
			r.hosts[h.Address].etcd = &etcd
		}
		r.hosts[h.Address].observe(ctx, &all[i], r.flags.Restore.File != "")
		if all[i].Access == planner.Locked && h.Want.Name != "" {
			all[i].Checks = r.checkHost(ctx, all[i])
		}
	})
}

func (r *run) askFurther(ctx context.Context, responses []response, endpoints []string) []response {
	endpoints = slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(endpoints))), func(endpoint string) bool {
		return slices.ContainsFunc(responses, func(a response) bool { return a.endpoint == endpoint })
	})
	return append(responses, r.cluster.ask(ctx, endpoints)...)
}

// addMemberEntries adds the cluster's member list and status to f. If a listed member is on a host that is not in the
// directory of `troupectl init`, such as a member whose certificate was revoked, that host is read and added too.
func (r *run) addMemberEntries(ctx context.Context, f *facts, responses []response) error {
	list := best(responses)
	wanted := len(f.Hosts)
	var addresses, endpoints []string
	for _, m := range list.members {
		address := hostOf(m.PeerURLs[0])
		i := slices.IndexFunc(f.Hosts, func(h planner.Host) bool { return h.Address == address })
		if i < 0 {
			i = len(f.Hosts)
			f.Hosts = append(f.Hosts, planner.Host{Address: address})
			addresses = append(addresses, address)
		} else if f.Hosts[i].Entry.PeerURL != "" {
			return fmt.Errorf("the cluster has several members on %s, but apply runs one on each host; follow the steps "+
				"that cert prints", address)
		}
		f.Hosts[i].Entry = memberEntryOf(m, list.status.Leader)
		if len(m.ClientURLs) > 0 {
			f.endpoints[address] = r.endpointOf(m, address)
			endpoints = append(endpoints, f.endpoints[address])
		}
	}
	r.connect(ctx, addresses)
	responses = r.askFurther(ctx, responses, endpoints)
	r.observeHosts(ctx, f.Hosts[wanted:])
	inParallel(f.Hosts, func(i int, h planner.Host) {
		for _, a := range responses {
			if a.endpoint == f.endpoints[h.Address] && a.status != nil {
				f.Hosts[i].Revision = max(h.Revision, a.status.Header.Revision)
				f.Hosts[i].Responds = true
				f.Hosts[i].Ready = r.cluster.isReady(ctx, a.endpoint, h)
			}
		}
	})
	f.Cluster = summarize(responses)
	f.Cluster.Quorum = list.quorum
	f.confirming = list.endpoint
	if list.quorum {
		f.Cluster.Users = r.cluster.hasUsers(ctx, list.endpoint)
	}
	if r.toEtcd {
		f.Cluster.Version, f.Cluster.Downgraded = r.clusterVersion(ctx, *f), downgraded(responses)
	}
	return nil
}

// endpointOf returns the client URL at which this machine can reach a listed member. That is normally the member's
// first advertised URL. But a member taken over from etcd may advertise a URL that only its own host can use, such as
// localhost. For such a member, endpointOf returns the URL that worked for `troupectl init --from-etcd`, also after a
// restore or after the member was revoked.
func (r *run) endpointOf(m *pb.Member, address string) string {
	if etcd, found := r.dir.EtcdHost(address); found && etcd.Settings.Text("name") == m.Name &&
		slices.Contains(strings.Split(etcd.Settings.Text("advertise-client-urls"), ","), m.ClientURLs[0]) {
		return etcd.ClientURL
	}
	return m.ClientURLs[0]
}

func memberEntryOf(m *pb.Member, leader uint64) planner.MemberEntry {
	return planner.MemberEntry{ID: m.ID, Name: m.Name, PeerURL: strings.Join(m.PeerURLs, ","), Learner: m.IsLearner,
		Started: len(m.ClientURLs) > 0, Leader: m.ID == leader}
}

// adopt implements --adopt. It updates this older copy of the cluster directory, which `troupectl init` has created,
// with the members, certificates and revocations that a newer, lost copy has delivered to the hosts. It reports whether
// the directory has changed.
func (r *run) adopt(f facts) (bool, error) {
	var found []clusterdir.HostFiles
	for _, h := range f.Hosts {
		if h.Access == planner.Busy {
			return false, nil
		}
		if h.Access == planner.Locked {
			found = append(found, clusterdir.HostFiles{Files: r.hosts[h.Address].files, Listed: h.Entry.PeerURL != ""})
		}
	}
	changes, err := r.dir.Adopt(found)
	for _, change := range changes {
		r.say("Adopted: " + change)
	}
	if err == nil {
		r.unseen = r.dir.CheckPendingRevocations(found)
	}
	return len(changes) > 0, err
}
