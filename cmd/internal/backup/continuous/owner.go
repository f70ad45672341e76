package continuous

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"time"
)

// ErrNotOwner says that a cluster may read an archive, but not write to it.
var ErrNotOwner = errors.New("the backup belongs to another cluster")

// Owner records whose an archive is.
//
// A cluster ID cannot say that, because a restore after a loss gets a new one, just as a drill does. What outlasts a
// loss is the flags. So the owner is a set of members, each with its name, peer address and token, and a new cluster
// may write only if one of its members is among them, and the earlier one has fallen silent.
type Owner struct {
	// Members maps the name of each member to its Fingerprint.
	Members map[string]string `json:"members,omitempty"`
	// Clusters may write, the oldest first.
	Clusters []Claim `json:"clusters"`
	// Dismissed are the IDs of the clusters from which an operator has taken the archive.
	Dismissed []string `json:"dismissed,omitempty"`
	// Recorded is false for an archive that only versions up to 0.4 have written.
	Recorded bool `json:"-"`
	// Damage is set if the last record is unusable. It may have been a transfer, so the owner is unknown, and no earlier
	// record counts. Clusters then has only the cluster that wrote last, which may go on with its chain.
	Damage error `json:"-"`

	// number is the highest among the archive's records.
	number uint64
}

// Claim is one cluster of the owner.
type Claim struct {
	Cluster string `json:"cluster"`
	// Follows has the number of the last segment of each earlier chain, at the time when this cluster began its first.
	Follows map[string]uint64 `json:"follows,omitempty"`
	// Transferred says that an operator has given the archive to this cluster.
	Transferred bool `json:"transferred,omitempty"`
	// Unproven says that no member was recorded when this cluster came, so it may be a drill. It follows no chain.
	Unproven bool `json:"unproven,omitempty"`
}

const (
	// IdleInterval separates the empty segments of an idle cluster.
	IdleInterval = time.Minute
	// takeoverFlushes is how many flush intervals pass before a standby has replaced a writer that failed.
	takeoverFlushes = 3
)

// Silence is how long a cluster with this flush interval must have written nothing before it counts as stopped.
func Silence(flush time.Duration) time.Duration {
	return max(2*IdleInterval, IdleInterval+takeoverFlushes*flush)
}

// Fingerprint identifies a member by its flags. It ignores the schemes, which change when TLS is turned on.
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

// HasChainOf reports whether one of the names is that of a chain of the cluster.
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

// Doubt returns Damage, unless the cluster may go on despite it.
func (o *Owner) Doubt(cluster string) error {
	if o.ClaimOf(cluster) != nil {
		return nil
	}
	return o.Damage
}

// Newest returns the ID of the cluster that has claimed the archive last, or "".
func (o *Owner) Newest() string {
	if len(o.Clusters) == 0 {
		return ""
	}
	return o.Clusters[len(o.Clusters)-1].Cluster
}

// Succeed makes a cluster that is about to begin its first chain the newest, and reports whether that is a change. It
// drops the claims of clusters whose chains are gone.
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

// challengers returns the claims that may have replaced a cluster.
func (o *Owner) challengers(cluster string) []Claim {
	if slices.Contains(o.Dismissed, cluster) {
		return o.Clusters
	}
	later := slices.Clone(o.Clusters[o.position(cluster)+1:])
	return slices.DeleteFunc(later, func(c Claim) bool {
		return !HasChainOf(slices.Collect(maps.Keys(c.Follows)), cluster)
	})
}

// Challenged reports whether Successor can find anything, so that the heads are worth reading.
func (o *Owner) Challenged(cluster string) bool { return len(o.challengers(cluster)) > 0 }

// Successor returns the chains of the cluster that has replaced another, or nil.
//
// A claim counts once its cluster has a chain. Without an operator's word, that cluster must also be a restore, and the
// earlier one must have added nothing since. For example, a copy with all of production's flags claims the archive at
// production's segment 70. Segment 71 then shows that production is alive, and neither replaces the other.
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
