//go:build long

package operatorerrors

import (
	"context"
	"errors"
	"slices"
	"syscall"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// someWrites is how many writes lie between two steps of a cluster's past.
const someWrites = 10

// build gives the cluster its origin, without any slip.
func (r *round) build() {
	first := r.members[0]
	for _, m := range r.members {
		m.list = initialCluster(r.members)
		if r.auto {
			m.state = "auto"
		}
	}
	switch r.origin {
	case bootstrapped:
		r.launchAll()
	case fromFile:
		// Without a bump the cluster has the IDs that its flags give, as one from an older release or from etcdutl does.
		r.restoreOrigin(r.members, []bump{defaultBump, noBump}[r.seed%2])
		r.launchAll()
	case grown, regrown:
		if r.origin == regrown {
			r.restoreOrigin(r.members[:1], defaultBump)
		}
		first.list = initialCluster(r.members[:1])
		r.launch(first)
		r.advance(first)
		r.copyVolume(first, ".lone")
		r.grow()
	case recovered:
		r.launchAll()
		r.advance(first)
		for _, m := range r.members {
			r.stop(m, syscall.SIGKILL)
		}
		first.SetArgs("--name", first.name, "--initial-cluster", first.list, "--force-new-cluster")
		must(r.t, first.Launch())
		first.watched = true
		first.volume.forced = true
		r.advance(first)
		r.grow()
	}
	r.advance(first)
}

func (r *round) launchAll() {
	for _, m := range r.members {
		r.launch(m)
	}
}

func (r *round) advance(m *member) { r.fill(m, r.revision(m)+someWrites) }

func (r *round) restoreOrigin(members []*member, b bump) {
	const origin file = "origin.db"
	r.onSpareHost(func(spare *member) {
		r.launch(spare)
		r.advance(spare)
		r.save(spare, origin)
	})
	for _, m := range members {
		r.restore(m, members, origin, b, m.Dir)
	}
}

// grow adds the other members to the first, one at a time and with empty volumes.
func (r *round) grow() {
	cluster := pb.NewClusterClient(r.members[0].client.conn)
	for i, m := range r.members[1:] {
		r.insist("add "+m.name, func(ctx context.Context) error {
			_, err := cluster.MemberAdd(ctx, &pb.MemberAddRequest{PeerURLs: []string{m.PeerURL}})
			if errors.Is(err, rpctypes.ErrGRPCPeerURLExist) {
				return nil // an earlier attempt has succeeded
			}
			return err
		})
		r.discard(m.Dir)
		m.list = initialCluster(r.members[:i+2])
		m.state = "existing"
		r.launch(m)
		r.revision(m)
	}
}

// makeBackups saves the files and copies the volumes that the plan's slips need.
func (r *round) makeBackups() {
	first := r.members[0]
	r.agree()
	r.savedAt = r.agreedAt
	restores := r.has(func(s operatorError) bool { return s.files != nil })
	if restores {
		r.save(first, earlyFile)
	}
	if r.has(func(s operatorError) bool { return s.name == oldVolume }) {
		for _, m := range r.members {
			r.copyVolume(m, ".old")
		}
	}
	r.advance(first)
	if restores {
		r.save(first, lateFile)
	}
	if r.has(func(s operatorError) bool { return slices.Contains(s.files, twinFile) }) {
		r.onSpareHost(func(spare *member) {
			r.restore(spare, []*member{spare}, earlyFile, noBump, spare.Dir)
			r.launch(spare)
			r.fill(spare, r.revision(first))
			r.save(spare, twinFile)
		})
	}
}

// onSpareHost lends an empty host with the flags of a cluster of its own.
func (r *round) onSpareHost(use func(*member)) {
	if r.spare == nil {
		r.spare = r.newMember(size)
		r.spare.list = initialCluster([]*member{r.spare})
	}
	use(r.spare)
	r.stop(r.spare, syscall.SIGKILL)
	r.discard(r.spare.Dir)
}
