package main

import (
	"slices"
	"strings"
	"testing"

	"troupe/storeactor"
)

func TestPrefixQuotas_Sizes(t *testing.T) {
	for text, want := range map[string]int64{
		"1": 1, "010": 10, "512B": 512, "2k": 2000, "2KB": 2000, "2KiB": 2048, "500 MB": 500e6, "64Mi": 64 << 20,
		"1.5GiB": 3 << 29, "1.1g": 1100e6, "1TiB": 1 << 40, "9223372036854775807": 1<<63 - 1, "8.2MB": 8200e3,
	} {
		if got, err := parseSize(text); got != want || err != nil {
			t.Errorf("%q is %d, %v; want %d", text, got, err, want)
		}
	}
}

func TestPrefixQuotas_FromFlagsEnvironmentAndFile(t *testing.T) {
	want := []storeactor.PrefixQuota{{Prefix: "/Events/", Limit: 1 << 20}, {Prefix: "a=b/", Limit: 2000}}
	check := func(o *options, err error) {
		t.Helper()
		if err != nil || !slices.Equal(o.node.PrefixQuotas, want) {
			t.Errorf("%v, %v", o.node.PrefixQuotas, err)
		}
	}
	check(parse([]string{"--quota-prefix-bytes=/Events/=1MiB, a=b/ = 2k,"}, nil))
	check(parse([]string{"--quota-prefix-bytes=/Events/=1MiB", "--quota-prefix-bytes", "a=b/=2k"}, nil))
	check(parse(nil, []string{"ETCD_QUOTA_PREFIX_BYTES=/Events/=1MiB,a=b/=2k"}))
	check(fromFile(t, "quota-prefix-bytes: /Events/=1MiB,a=b/=2k", nil, nil))
	check(fromFile(t, "quota-prefix-bytes:\n- /Events/=1MiB\n- a=b/=2k", nil, nil))
	if _, err := fromFile(t, "quota-prefix-bytes: {/a/: 1MiB}", nil, nil); err == nil ||
		!strings.Contains(err.Error(), "a list of strings such as") {
		t.Errorf("a map: %v", err)
	}
	o, err := parse([]string{"--quota-prefix-bytes=/a/=1MB", "--quota-backend-bytes=500000"}, nil)
	if err != nil || len(o.node.PrefixQuotas) != 1 {
		t.Errorf("a quota above the database's is refused: %v", err)
	}
}

func TestPrefixQuotas_BadValuesSayWhatIsWrong(t *testing.T) {
	for value, want := range map[string]string{
		"/a/": "PREFIX=SIZE", "100MB": "PREFIX=SIZE", "/a/=": "not a size", "/a/=-1": "not a size", "/a/=5%": "not a size",
		"/a/=1,5GB": "PREFIX=SIZE", "/a/=0": "at least 1 byte", "/a/=99999999TiB": "too large", "/a/*=1": "pattern",
		"=1MB": "--quota-backend-bytes", "/a/=1,/a/=2": "twice", "\xff=1": "UTF-8", strings.Repeat("a=1,", 257): "256",
	} {
		_, err := parse([]string{"--quota-prefix-bytes", value}, nil)
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), flagPrefixQuotas) {
			t.Errorf("%.20q: %v, want %q", value, err, want)
		}
	}
}
