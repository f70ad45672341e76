package bootstrap

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"troupe/cmd/internal/peerurl"
)

// LookupSRV builds the initial cluster from the SRV records of domain, and does not read c.Cluster. suffix, if not
// empty, is appended to the service names. A record that matches one of the advertised peer URLs gets the local
// member's name. Each other record gets a number as its name, until that member publishes its real name.
//
// Unlike etcd, LookupSRV keeps a record whose target does not resolve. Otherwise members that start while the DNS
// entries are still being created would see different lists, and would bootstrap separate clusters.
func LookupSRV(ctx context.Context, c *Config, domain, suffix string) (cluster map[string][]string, err error) {
	if suffix != "" {
		suffix = "-" + suffix
	}
	err = c.retry(ctx, "SRV discovery failed; retrying", func() (bool, error) {
		secure, secureErr := c.lookupService(ctx, "https", "etcd-server-ssl"+suffix, domain)
		plain, plainErr := c.lookupService(ctx, "http", "etcd-server"+suffix, domain)
		if secureErr != nil && plainErr != nil {
			return false, fmt.Errorf("error querying DNS SRV records for --discovery-srv=%s: %w; %w", domain, plainErr,
				secureErr)
		}
		var err error
		cluster, err = c.nameRecords(ctx, slices.Compact(sorted(slices.Concat(secure, plain))))
		return false, err
	})
	return cluster, err
}

func (c *Config) lookupService(ctx context.Context, scheme, service, domain string) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, peerurl.LookupTimeout)
	defer cancel()
	_, records, err := c.Resolver.LookupSRV(ctx, service, "tcp", domain)
	if err != nil {
		return nil, err
	}
	var urls []string
	for _, r := range records {
		if host := strings.TrimSuffix(r.Target, "."); host != "" { // the target "." means that there is no such service
			urls = append(urls, scheme+"://"+net.JoinHostPort(host, strconv.Itoa(int(r.Port))))
		}
	}
	return urls, nil
}

func (c *Config) nameRecords(ctx context.Context, records []string) (map[string][]string, error) {
	unlisted := slices.DeleteFunc(slices.Clone(c.AdvertisePeerURLs), func(u string) bool {
		return slices.Contains(records, u)
	})
	urls := peerurl.NewComparer(c.Resolver)
	cluster := map[string][]string{}
	for i, record := range records {
		name := strconv.Itoa(i)
		if slices.Contains(c.AdvertisePeerURLs, record) || urls.ContainsAll(ctx, unlisted, []string{record}) {
			name = c.Name
		} else if name == c.Name {
			name = strconv.Itoa(len(records))
		}
		cluster[name] = append(cluster[name], record)
	}
	if cluster[c.Name] == nil {
		return nil, fmt.Errorf("cannot find local etcd member %q in SRV records: none of %v matches "+
			"--initial-advertise-peer-urls=%s%s", c.Name, records, strings.Join(c.AdvertisePeerURLs, ","), urls.ErrorSuffix())
	}
	return cluster, nil
}
