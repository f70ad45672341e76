//go:build long

package faults

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
)

// plantMarker stores a value that no client reads on a page of its own, which each hash reads anew.
func (r *run) plantMarker() {
	r.now.marker = fmt.Append(nil, "a value that rots ", r.random.Uint64())
	put := &pb.PutRequest{Key: []byte("marker"), Value: append(make([]byte, os.Getpagesize()), r.now.marker...)}
	clustertest.Retry(r.t, "plant the marker", func(ctx context.Context) error {
		_, err := r.Leader(r.t).API.Put(ctx, put)
		return err
	})
	r.Converge(r.t)
}

// damage changes a byte in the database of a running member, which must then repair itself.
func (r *run) damage(struck group) func() {
	m := struck[0]
	r.forbidDamageReports(m)
	m.DamageValue(r.t, r.now.marker)
	r.now.mayExit = append(r.now.mayExit, m)
	r.afterwards(func() {
		r.trueReports[m] = len(m.DamageReports())
		// A member that keeps the files of two repairs refuses a third.
		aside := filepath.Join(m.Dir, "damaged")
		_, err := os.Stat(aside)
		must(r.t, errors.Join(err, os.RemoveAll(aside)))
	})
	return nothing
}

// wipe starts a member again without its data. It must replace its former self.
func (r *run) wipe(struck group) func() {
	launch := r.kill(struck)
	must(r.t, os.RemoveAll(struck[0].Dir))
	launch()
	r.hold(0, r.election)
	return nothing
}

// forbidDamageReports fails the test if a member has reported damage that no fault has made.
func (r *run) forbidDamageReports(members ...*clustertest.Member) {
	for _, m := range members {
		if reports := m.DamageReports()[r.trueReports[m]:]; len(reports) > 0 {
			r.t.Errorf("%s has reported damage to sound files:\n%s", m, strings.Join(reports, "\n"))
		}
	}
}
