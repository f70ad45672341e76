package continuous

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"time"
)

// ErrNotOwner means that a cluster may read a backup, but must not write to it.
var ErrNotOwner = errors.New("the backup belongs to another cluster")

// Owner records which members and clusters may write to a backup.
//
// A cluster ID cannot identify the owner. A cluster that is restored after a disaster gets a new ID, and so does a
// trial restore. The members' flags, however, survive a disaster. So the owner is a set of members, each identified by
// its name, peer address and cluster token. Once an owner is recorded, a new cluster may write only if one of its
// members is in that set and the earlier cluster has stopped writing, or if an operator transfers the backup to it.
type Owner struct {
	// Members maps the name of each member to its Fingerprint.
	Members map[string]string `json:"members,omitempty"`
	// Clusters lists the clusters that may write, oldest first.
	Clusters []Claim `json:"clusters"`
	// Dismissed are the IDs of the clusters that lost the backup when an operator transferred it to another cluster.
	Dismissed []string `json:"dismissed,omitempty"`
	// Recorded is false if the backup has no owner record, as when only versions up to 0.4 have written to it.
	Recorded bool `json:"-"`
	// Damage is set if the last owner record is unusable. That record may have transferred the backup to another cluster,
	// so earlier records do not count, and the owner is unknown. Clusters then contains only the cluster that wrote last,
	// which may continue its chain.
	Damage error `json:"-"`

	// number is the highest number among the backup's owner records.
	number uint64
}

// Claim records that one cluster may write to the backup.
type Claim struct {
	Cluster string `json:"cluster"`
	// Follows maps the name of each earlier chain to the number of its last segment, as of the time when this cluster
	// began its first chain.
	Follows map[string]uint64 `json:"follows,omitempty"`
	// Transferred is set if an operator has transferred the backup to this cluster.
	Transferred bool `json:"transferred,omitempty"`
	// Unproven is set if this cluster was restored by hand and claimed the backup before any member was recorded as its
	// owner. The cluster may be a trial restore, so Follows is empty, and it replaces no other cluster.
	Unproven bool `json:"unproven,omitempty"`
}

const (
	// IdleInterval is the time between the empty segments that an idle cluster writes.
	IdleInterval = time.Minute
	// takeoverFlushes is how many flush intervals pass before a standby has replaced a writer that failed.
	takeoverFlushes = 3
)

// Silence returns how long a cluster with the given flush interval must have written nothing before it counts as
// stopped.
func Silence(flush time.Duration) time.Duration {
	return max(2*IdleInterval, IdleInterval+takeoverFlushes*flush)
}

// Fingerprint returns a hash that identifies a member by its cluster token and peer URLs. It ignores the URLs' schemes,
// which change when TLS is turned on.
func Fingerprint(token string, peerURLs []string) string {
	var addresses []string
	for _, url := range peerURLs {
		_, address, _ := strings.Cut(url, "://")
		addresses = append(addresses, address)
	}
	slices.Sort(addresses)
	return checksum([]byte(token + "\n" + strings.Join(addresses, ",")))
}

// ClusterOf returns the ID of the cluster that writes the chain with this name.
func ClusterOf(chain string) string {
	cluster, _, _ := strings.Cut(chain, "-")
	return cluster
}

// HasChainOf reports whether any of the named chains belongs to the cluster.
func HasChainOf(names []string, cluster string) bool {
	return slices.ContainsFunc(names, func(chain string) bool { return ClusterOf(chain) == cluster })
}

func (o *Owner) position(cluster string) int {
	return slices.IndexFunc(o.Clusters, func(c Claim) bool { return c.Cluster == cluster })
}

// ClaimOf returns the claim of a cluster, or nil.
func (o *Owner) ClaimOf(cluster string) *Claim {
	if i := o.position(cluster); i >= 0 {
		return &o.Clusters[i]
	}
	return nil
}

// Doubt returns o.Damage, or nil if the cluster has a claim and so may keep writing despite an unusable owner record.
func (o *Owner) Doubt(cluster string) error {
	if o.ClaimOf(cluster) != nil {
		return nil
	}
	return o.Damage
}

// Newest returns the ID of the cluster that claimed the backup last, or "" if there is none.
func (o *Owner) Newest() string {
	if len(o.Clusters) == 0 {
		return ""
	}
	return o.Clusters[len(o.Clusters)-1].Cluster
}

// Succeed appends a cluster's Claim, the record that it may write to the backup, to o.Clusters, before that cluster
// begins its first chain. heads describes the existing chains. Succeed reports whether it has changed o. If so, it has
// also dropped the claims of clusters that have no chain left.
func (o *Owner) Succeed(cluster string, heads []*Chain) (changed bool) {
	claim := Claim{Cluster: cluster, Follows: LastSegments(heads)}
	if o.Newest() == cluster {
		own := o.ClaimOf(cluster)
		if own.Transferred || own.Unproven || maps.Equal(own.Follows, claim.Follows) {
			return false
		}
	}
	o.Clusters = slices.DeleteFunc(o.Clusters, func(c Claim) bool { return len(chainsOf(heads, c.Cluster)) == 0 })
	o.Clusters = append(o.Clusters, claim)
	return true
}

// LastSegments returns the number of each chain's last segment.
func LastSegments(chains []*Chain) map[string]uint64 {
	numbers := map[string]uint64{}
	for _, c := range chains {
		if c.Head != nil {
			numbers[c.Name] = c.Head.Segment.Number
		}
	}
	return numbers
}

func chainsOf(chains []*Chain, cluster string) Timeline {
	return slices.DeleteFunc(slices.Clone(chains), func(c *Chain) bool { return c.Head == nil || c.Cluster() != cluster })
}

// challengers returns the claims of the clusters that may have replaced the given cluster.
func (o *Owner) challengers(cluster string) []Claim {
	if slices.Contains(o.Dismissed, cluster) {
		return o.Clusters
	}
	later := slices.Clone(o.Clusters[o.position(cluster)+1:])
	return slices.DeleteFunc(later, func(c Claim) bool {
		return !HasChainOf(slices.Collect(maps.Keys(c.Follows)), cluster)
	})
}

// Challenged reports whether another cluster may have replaced the given cluster. If not, Successor would return nil,
// and the caller need not read the chains' last segments for it.
func (o *Owner) Challenged(cluster string) bool { return len(o.challengers(cluster)) > 0 }

// Successor returns the chains of the cluster that has replaced the given cluster, or nil if none has.
//
// A claim is the record that a cluster may write to the backup. A later claim counts only once its cluster has a chain.
// If an operator has transferred the backup away from the given cluster, that is enough. Otherwise the later cluster
// must have been restored from a backup, and the given cluster must have added no segment since the claim.
//
// For example, a trial restore with all of production's flags claims the backup when production is at segment 70.
// Production then writes segment 71, which shows that it is alive. Neither cluster replaces the other.
func (o *Owner) Successor(cluster string, chains []*Chain) Timeline {
	for _, claim := range slices.Backward(o.challengers(cluster)) {
		next := chainsOf(chains, claim.Cluster)
		if len(next) == 0 {
			continue
		}
		grown := slices.ContainsFunc(chainsOf(chains, cluster), func(c *Chain) bool {
			return c.Head.Segment.Number > claim.Follows[c.Name]
		})
		if slices.Contains(o.Dismissed, cluster) || !grown && next.Origin().Kind == Restored {
			return next
		}
	}
	return nil
}
