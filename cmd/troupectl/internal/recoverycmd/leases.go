package recoverycmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/cli"
)

// leaseQueriesAtOnce is the number of concurrent TimeToLive calls. It matters when each key has its own lease.
const leaseQueriesAtOnce = 16

func checkLeaseTTL(cmd *cobra.Command, ttl time.Duration) error {
	if cmd.Flags().Changed("lease-ttl") && ttl < time.Second {
		return errors.New("--lease-ttl must be at least 1s")
	}
	return nil
}

// grantedTTLs returns the TTL in seconds with which each lease was granted, or 0 if it has ended.
func grantedTTLs(ctx context.Context, e *cli.Env, client clientv3.Lease, leases []int64) (map[int64]int64, error) {
	leases = slices.Compact(slices.Sorted(slices.Values(leases)))
	var mu sync.Mutex
	ttls := map[int64]int64{}
	err := inParallel(ctx, leaseQueriesAtOnce, len(leases), func(i int) error {
		limited, cancel := e.Timeout(ctx)
		defer cancel()
		lease, err := client.TimeToLive(limited, clientv3.LeaseID(leases[i]))
		if err != nil {
			return fmt.Errorf("lease %x: %w", leases[i], e.ExplainNoResponse(ctx, err))
		}
		mu.Lock()
		defer mu.Unlock()
		ttls[leases[i]] = lease.GrantedTTL
		return nil
	})
	return ttls, err
}

// leaseSuccessors maps each ended lease to the new lease that replaces it, so that keys which shared a lease share a
// lease again.
type leaseSuccessors struct {
	mu         sync.Mutex
	byOriginal map[int64]clientv3.LeaseID
}

// get returns the lease that replaces the lease original. It grants a new lease if there is no replacement yet. A
// caller that finds that a replacement has expired too passes its ID as ended. If that ID is still the recorded
// replacement, get also grants a new lease.
func (s *leaseSuccessors) get(ctx context.Context, client clientv3.Lease, original, ttl int64, ended clientv3.LeaseID,
) (clientv3.LeaseID, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if successor, ok := s.byOriginal[original]; ok && successor != ended {
		return successor, nil
	}
	lease, err := client.Grant(ctx, ttl)
	if err != nil {
		return 0, err
	}
	if s.byOriginal == nil {
		s.byOriginal = map[int64]clientv3.LeaseID{}
	}
	s.byOriginal[original] = lease.ID
	return lease.ID, nil
}
