package config

import (
	"errors"
	"fmt"
	"slices"
)

// CheckListed checks the flags of a member with auto that must find its cluster. It requires the same text for its own
// URLs, because the peers compare URLs without resolving them.
func CheckListed(c *Config) error {
	if Enabled(&c.Discovery) {
		return errors.New("--initial-cluster-state=auto needs --initial-cluster, and cannot be combined with discovery")
	}
	if _, err := InitialMembers(c); err != nil {
		return err
	}
	listed, advertised := Listed(c)[c.Name], slices.Sorted(slices.Values(URLStrings(c.AdvertisePeerURLs)))
	if !slices.Equal(listed, advertised) {
		return fmt.Errorf("--initial-cluster has %s at %v, and --initial-advertise-peer-urls is %v: with "+
			"--initial-cluster-state=auto both must be the same text", c.Name, listed, advertised)
	}
	return nil
}

// Listed returns --initial-cluster with sorted URLs. A member with data may have any value there.
func Listed(c *Config) map[string][]string {
	listed, _ := ParseCluster(c.InitialCluster)
	for _, urls := range listed {
		slices.Sort(urls)
	}
	return listed
}
