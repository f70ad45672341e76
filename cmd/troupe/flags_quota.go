package main

import (
	"fmt"
	"math/big"
	"regexp"
	"strings"

	"troupe/storeactor"
)

const flagPrefixQuotas = "quota-prefix-bytes"

// quotaSeparator matches a line break, and spaces or semicolons after a size that has a unit or precedes a slash.
// Elsewhere they may be part of a prefix, as in "/shard=1;a/=5MB".
var quotaSeparator = regexp.MustCompile(`(?i)(?P<before>= *[\d.]+ *([kmgt]i?b?|b))[\s;]+|` +
	`(?P<before>= *\d+)[\s;]+(?P<after>/)|;?\s*\n|;$`)

// prefixQuotasValue is a comma-separated list of PREFIX=SIZE. Each use of the flag adds to the list.
type prefixQuotasValue struct{ o *options }

func (v prefixQuotasValue) Set(s string) error {
	for item := range strings.SplitSeq(s, ",") {
		item = strings.TrimSpace(item)
		if item == "" {
			continue
		}
		at := strings.LastIndexByte(item, '=') // a prefix may contain one
		if at < 0 {
			return fmt.Errorf("%q is not PREFIX=SIZE, such as /registry/events/=500MiB", item)
		}
		limit, err := parseSize(strings.TrimSpace(item[at+1:]))
		if err != nil {
			return err
		}
		prefix := strings.TrimSpace(item[:at])
		if strings.HasSuffix(prefix, "*") {
			return fmt.Errorf("%q is a prefix, not a pattern: leave out the *", prefix)
		}
		if strings.ContainsAny(prefix, "=; \t\"'[{") {
			v.o.warn("--%s takes %q as one prefix, exactly as written: separate quotas with commas", flagPrefixQuotas, prefix)
		}
		v.o.node.PrefixQuotas = append(v.o.node.PrefixQuotas, storeactor.PrefixQuota{Prefix: prefix, Limit: limit})
	}
	return nil
}

func (v prefixQuotasValue) String() string {
	var items []string
	for _, q := range v.o.node.PrefixQuotas {
		items = append(items, fmt.Sprintf("%s=%d", q.Prefix, q.Limit))
	}
	return strings.Join(items, ",")
}

// sizePattern matches a size in lower case. Its groups are the number, the unit's first letter, and its i.
var sizePattern = regexp.MustCompile(`^(\d+(?:\.\d+)?) *(?:([kmgt])(i?))?b?$`)

// parseSize reads a number of bytes. As in Kubernetes, M is 1000 K and Mi is 1024 Ki. The B and the case are optional.
func parseSize(text string) (int64, error) {
	parts := sizePattern.FindStringSubmatch(strings.ToLower(text))
	if parts == nil {
		return 0, fmt.Errorf("%q is not a size: give bytes, or a number with a unit such as 500MB, 64Mi or 1.5GiB", text)
	}
	size, _ := new(big.Rat).SetString(parts[1]) // the pattern admits only decimal numbers
	step := big.NewRat(1000, 1)
	if parts[3] != "" {
		step = big.NewRat(1024, 1)
	}
	for range strings.Index(" kmgt", parts[2]) {
		size.Mul(size, step)
	}
	whole := new(big.Int).Quo(size.Num(), size.Denom())
	if !whole.IsInt64() {
		return 0, fmt.Errorf("the size %q is too large", text)
	}
	return whole.Int64(), nil
}
