package config

import (
	"errors"
	"fmt"
	"slices"
)

// CheckListed checks the flags of a member that has --initial-cluster-state=auto and must look for its cluster. The
// member's URLs in --initial-cluster must have exactly the same text as --initial-advertise-peer-urls, because the
// peers compare URLs without resolving host names.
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

// Listed returns the sorted peer URLs of each member in --initial-cluster, by name. It returns nil if the flag cannot
// be parsed, because a member that already has data may start with any value in that flag.
func Listed(c *Config) map[string][]string {
	listed, _ := ParseCluster(c.InitialCluster)
	for _, urls := range listed {
		slices.Sort(urls)
	}
	return listed
}
