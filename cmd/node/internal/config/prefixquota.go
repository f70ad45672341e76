package config

import (
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"

	"troupe/storeactor"
)

// prefixQuotasMax is the highest number of prefix quotas. Each quota adds a comparison to every write, and adds time
// series to the metrics.
const prefixQuotasMax = 256

func validatePrefixQuotas(quotas []storeactor.PrefixQuota) error {
	if len(quotas) > prefixQuotasMax {
		return fmt.Errorf("%d prefixes are given, and %d is the most", len(quotas), prefixQuotasMax)
	}
	for i, q := range quotas {
		switch {
		case q.Prefix == "":
			return errors.New("a prefix is empty; to limit all keys, use --quota-backend-bytes")
		case !utf8.ValidString(q.Prefix):
			return fmt.Errorf("the prefix %q is not valid UTF-8", q.Prefix)
		case q.Limit < 1:
			return fmt.Errorf("the size of %q must be at least 1 byte; for no limit, leave the prefix out", q.Prefix)
		case slices.ContainsFunc(quotas[:i], func(other storeactor.PrefixQuota) bool { return other.Prefix == q.Prefix }):
			return fmt.Errorf("the prefix %q is given twice", q.Prefix)
		}
	}
	return nil
}

// hasOversizedPrefixQuota reports whether the quota of some prefix is at least as large as that of the whole database.
func (c *Config) hasOversizedPrefixQuota() bool {
	return c.QuotaBytes >= 0 &&
		slices.ContainsFunc(c.PrefixQuotas, func(q storeactor.PrefixQuota) bool { return q.Limit >= Quota(c) })
}
