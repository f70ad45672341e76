package main

import (
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"testing"

	"filippo.io/age"
)

// typing holds the ways in which people write one flag. A value that begins with "yaml " is tried only in the file,
// without quotes. Any other is tried on the command line, in the environment, and as a string in the file.
type typing struct {
	// needs are further settings, as NAME=VALUE.
	needs []string
	// same all mean what the first means, and draw no warning.
	same []string
	// refused and warned map a value to a part of its message.
	refused, warned map[string]string
}

func typedDuration(needs ...string) typing {
	return typing{needs: needs,
		same: []string{"336h", "14d", "2w", "14 days", "13d24h", "14D", " 14d\r", "yaml 14d", "yaml 1209600000000000"},
		refused: map[string]string{"168": "unit", "yaml 168": "unit", "yaml 1.5": "unit", "yaml 604800000": "unit",
			"1M": "unit", "1mo": "unit", "1,5h": "unit", "-7d": "unit", "forever": "unit", "yaml [7d]": "unit",
			"yaml off": "unit", "99999999999999999999": "unit", "yaml 1e30": "unit", "9999999d": "unit"}}
}

func typedNumber(needs ...string) typing {
	return typing{needs: needs, same: []string{"30", "030", " 30\n", "+30", "yaml 30", "yaml 30.0", "yaml 3e1"},
		refused: map[string]string{"7d": "whole number", "30%": "whole number", "4GiB": "whole number",
			"1,000": "whole number", "yaml 0.5": "whole number", "yaml [30]": "whole number", "yaml 030": "as 24",
			"yaml 1.000": "as 1", "99999999999999999999": "out of range"}}
}

func typedBool(value, word string) typing {
	return typing{same: []string{value, strings.ToUpper(value), value + "\r", "yaml " + value, "yaml " + word},
		refused: map[string]string{word: "true or false", "yaml 2": "true or false"}}
}

func typedPath(needs ...string) typing {
	return typing{needs: needs, same: []string{"/my disk/b", "yaml /my disk/b"},
		refused: map[string]string{"yaml [/a, /b]": "a string", "yaml true": "a string", "yaml 7": "a string"},
		warned: map[string]string{"/a,/b": "one path", "/a;/b": "one path", "/a /b": "one path", "/a\n": "one path",
			"true": "one path", "$HOME/b": "one path", "": "empty", "yaml ": "empty and"}}
}

func typedList(a, b string) (same []string) {
	for _, form := range []string{"%s,%s", "%s, %s,", "%s,\r\n%s\r\n", "yaml [%q, %q]", "yaml \n- %s\n- %s"} {
		same = append(same, fmt.Sprintf(form, a, b))
	}
	return same
}

func publicKey(t *testing.T) string {
	key, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	return key.Recipient().String()
}

func typings(t *testing.T) map[string]typing {
	const url, dir, auto = "backup-url=/b", "backup-dir=/b", "initial-cluster-state=auto"
	all := map[string]typing{
		"audit-log": typedPath(),
		"audit-log-max-bytes": {same: []string{"5000000", "05000000", "yaml 5000000", "yaml 5e6"},
			refused: map[string]string{"500": "counts bytes", "-1": "at least", "500MB": "whole number"}},
		"auto-defrag-percent":           typedNumber(),
		"backup-base-interval":          typedDuration(url),
		"backup-credentials-file":       typedPath(url),
		"backup-dir":                    typedPath(),
		"backup-flush-interval":         typedDuration(url, "backup-base-interval=30d"),
		"backup-interval":               typedDuration(dir),
		"backup-keep":                   typedNumber(dir),
		"backup-retention":              typedDuration(url),
		"backup-url":                    typedPath(),
		"fast-failover":                 typedBool("false", "off"),
		"initial-restore-identity-file": typedPath(url, auto, "initial-restore=latest"),
		"leader-priority":               typedNumber(),
		"learner-by-default":            typedBool("true", "yes"),
		"learner-promote-after":         typedDuration("learner-role=auto"),
		"learner-replace-after":         typedDuration("learner-role=standby"),
		"quota-auto-disarm":             typedBool("true", "on"),
		"value-cache-bytes":             typedNumber(),
		"wal-catchup-bytes":             typedNumber(),

		"backup-encrypt-to": {needs: []string{url}, same: typedList(publicKey(t), publicKey(t)),
			refused: map[string]string{",": "public keys", ";": "public keys", "yaml true": "a list", "yaml [~]": "a list"},
			warned:  map[string]string{"": "empty", " ": "empty", "yaml []": "empty", "yaml ": "empty and"}},
		"debug-listen-urls": {same: typedList("http://127.0.0.1:1", "unix:///run/debug"),
			refused: map[string]string{"2382": "scheme", "yaml 2382": "a list",
				"http://127.0.0.1:1;http://127.0.0.1:2": "debug-listen-urls", "unix:///a unix:///b": "debug-listen-urls"},
			warned: map[string]string{",": "empty"}},
		"initial-restore": {needs: []string{url, auto},
			same: []string{"9007199254740993", "9007199254740993\n", "yaml 9007199254740993"},
			refused: map[string]string{"7d": "its date", "yaml 0": "positive", "yaml 0100": "as 64", "yaml 1.5": "a string",
				"yaml 14:02": "its date", "yaml true": "a string", "1e+09": "revision", "1,000": "revision"}},
		"initial-restore-chain": {needs: []string{url, auto, "initial-restore=latest"},
			same: []string{"c1-0001", "c1-0001\n"}, refused: map[string]string{"yaml 1": "a string"}},
		"initial-restore-users": {needs: []string{url, auto, "initial-restore=4711"},
			same: []string{"latest", "latest\n"}, refused: map[string]string{"all": "moment or latest"}},
		"leader-priorities": {needs: []string{"name=m2", "initial-cluster=m1=http://localhost:1,m2=http://localhost:2380"},
			same: append(typedList("m1=10", "m2=5"), "m1 = 10, m2 = 5"),
			refused: map[string]string{"m1:10": "NAME=PRIORITY", "yaml [10, 5]": "m1=10", "yaml {m1: 10}": "m1=10",
				"m1=10;m2=5": "NAME=PRIORITY", "m1=10 m2=5": "NAME=PRIORITY"},
			warned: map[string]string{"m3=1": `"m3" is not in`, "M2=1": `"M2" is not in`, "m1 m2=1": "is not in"}},
		"learner-role": {same: []string{"standby", "standby\n"}, refused: map[string]string{"readonly": "read-only"}},
		flagPrefixQuotas: {
			same: append(typedList("/a/=1kB", "/b/=2 MB"), typedList("/a/=1000", "/b/=2000000")...),
			refused: map[string]string{"/a/:1kB": "PREFIX=SIZE", "/a/=1kB /b/": "not a size", "yaml 1000": "a list",
				"yaml {/a/: 1kB}": "a list", "/a/\n/b/=1kB": "commas", "/a/=1kB,/a/=2kB": "twice",
				"/a/=1GB;/b/=1GB": "commas", "/a/=1000 /b/=2000": "commas", "yaml |\n  a=1\n  b=2": "commas"},
			warned: map[string]string{"/a/=1kB|/b/=1kB": "one prefix", "/a/ /b/=1kB": "one prefix", ",": "empty",
				`"/a/"=1kB`: "one prefix", "- /a/=1kB": "one prefix", "/shard=1;a/=5MB": `"/shard=1;a/" as one prefix`}},
	}
	all["backup-dir"].warned["s3://bucket"] = "one path"
	for _, name := range []string{"backup-retention", "backup-interval", "learner-replace-after"} {
		all[name].refused["yaml 2592000000"] = "unit" // 30 days in milliseconds
	}
	return all
}

// parseEach gives a flag its value through each source that can express it.
func (c typing) parseEach(t *testing.T, name, value string, check func(source string, o *options, err error)) {
	var args []string
	var file string
	for _, need := range c.needs {
		args, file = append(args, "--"+need), file+strings.Replace(need, "=", ": ", 1)+"\n"
	}
	text, fileOnly := strings.CutPrefix(value, "yaml ")
	if !fileOnly {
		text = strconv.Quote(value)
		o, err := parse(append(args, "--"+name+"="+value), nil)
		check("command line", o, err)
		o, err = parse(args, []string{variable{key: "TROUPE_" + name}.standardKey() + "=" + value})
		check("environment", o, err)
	}
	o, err := fromFile(t, file+name+": "+text+"\n", nil, nil)
	check("file", o, err)
}

func TestAddedFlags_AreAllListedAndCovered(t *testing.T) {
	const etcdFlags = 123
	fs, covered := newFlagSet(defaultOptions()), typings(t)
	if got := len(flagNames(fs)) - len(addedFlags); got != etcdFlags {
		t.Errorf("%d flags count as etcd's, want %d: list a new one in addedFlags, unless etcd has it", got, etcdFlags)
	}
	for name, rules := range addedFlags {
		if len(covered[name].same) < 2 || len(covered[name].refused) == 0 {
			t.Errorf("--%s needs a row in typings", name)
		}
		if (kindOf(fs.Lookup(name)) == kindDuration) != (rules.step > 0) {
			t.Errorf("--%s: durations, and only they, need a step", name)
		}
	}
}

func TestAddedFlags_WorkAsMeantOrNameTheCause(t *testing.T) {
	for name, c := range typings(t) {
		var first *options
		for _, value := range c.same {
			c.parseEach(t, name, value, func(source string, o *options, err error) {
				keys := &o.node.Archive.EncryptTo // the archive splits them at commas and white space
				*keys = strings.Join(strings.Fields(strings.ReplaceAll(*keys, ",", " ")), ",")
				if first == nil {
					first = o
				}
				if same := reflect.DeepEqual(o.node, first.node); err != nil || len(o.warnings) > 0 || !same {
					t.Errorf("%s=%q, %s: error %v, warnings %q, same meaning: %t", name, value, source, err, o.warnings, same)
				}
			})
		}
		c.parseEach(t, name, "yaml ", func(_ string, o *options, _ error) {
			if reflect.DeepEqual(o.node, first.node) {
				t.Errorf("%s=%s changes nothing", name, c.same[0])
			}
		})
		for value, want := range c.refused {
			c.parseEach(t, name, value, func(source string, _ *options, err error) {
				if text := fmt.Sprint(err); !strings.Contains(text, want) || !strings.Contains(text, name) {
					t.Errorf("%s=%q, %s: error %v, want %q", name, value, source, err, want)
				}
			})
		}
		for value, want := range c.warned {
			c.parseEach(t, name, value, func(source string, o *options, err error) {
				if err != nil || strings.Count(fmt.Sprint(o.warnings), want) != 1 {
					t.Errorf("%s=%q, %s: error %v, warnings %q, want %q once", name, value, source, err, o.warnings, want)
				}
			})
		}
	}
}

func TestAddedFlags_ZeroNeedsNoUnit(t *testing.T) {
	for _, value := range []string{"0", "yaml 0"} {
		typedDuration("backup-url=/b").parseEach(t, "backup-retention", value, func(source string, o *options, err error) {
			if err != nil || o.node.Archive.Retention != 0 {
				t.Errorf("%s: %v, %v", source, o.node.Archive.Retention, err)
			}
		})
	}
}

func TestAddedFlags_ATypoStopsTheStartOnlyWhereABackupIsAtStake(t *testing.T) {
	for input, want := range map[string]string{
		"{backup-url: /b, backup: {encryptTo: age1x}}":                  "--backup-encrypt-to",
		"{backup-url: /b, backupEncryptTo: SECRET}":                     "--backup-encrypt-to",
		"ETCD_NAME=a TROUPE_BACKUP_URL=/b TROUPE_BACKUP_ENCRYPT=SECRET": "--backup-encrypt-to",
		"ETCD_BACKUP_DIR=/b TROUPE_BACKUP_KEPP=100":                     "--backup-keep",
		"{backup-dir: /b, backup-intervall: 1d}":                        "--backup-interval",
	} {
		o, err := parseAny(t, input)
		if !strings.Contains(fmt.Sprint(err), want) || strings.Contains(fmt.Sprint(err, o.warnings), "SECRET") {
			t.Errorf("%s: error %v, warnings %q, want %q", input, err, o.warnings, want)
		}
	}
	for input, want := range map[string]string{
		"backup-retension: 30d": "did you mean backup-retention?",
		"{backup-url: /b, backup-retention: 9d, backup-retension: 30d}": "did you mean backup-retention?",
		"ETCD_BACKUP_RETENTION_DAYS=3 TROUPE_BACKUP_URL=/b":             "--backup-retention?",
		"ETCD_NAME=a TROUPE_QUOTA_PREFIX_BYTE=/a/=1kB":                  "--quota-prefix-bytes?",
		"--leader-priorities=default=1 --leader-priorities=default=2":   "only the last one counts",
	} {
		if o, err := parseAny(t, input); err != nil || !strings.Contains(fmt.Sprint(o.warnings), want) {
			t.Errorf("%s: error %v, warnings %q, want %q", input, err, o.warnings, want)
		}
	}
}

func TestAddedFlags_OnlyAnAbsentRetentionYieldsToTheBackups(t *testing.T) {
	for input, yields := range map[string]bool{
		"--backup-url=/b":                                             true,
		"backup-url: /b":                                              true,
		"--backup-url=/b --backup-retention=7d":                       false,
		"{backup-url: /b, backup-retention: 7d}":                      false,
		"ETCD_NAME=a TROUPE_BACKUP_URL=/b TROUPE_BACKUP_RETENTION=7d": false,
	} {
		if o, err := parseAny(t, input); err != nil || o.node.Archive.DefaultRetention != yields {
			t.Errorf("%s: error %v, want DefaultRetention %t", input, err, yields)
		}
	}
}

func TestAddedFlags_AnIgnoredRetentionKeepsEverything(t *testing.T) {
	for input, keepsAll := range map[string]bool{
		"{backup-url: /b, backup-retension: 30d}":                   true,
		"{backup-url: /b, backup_retention_days: 30}":               true,
		"{backup-url: /b, socket-options: {backup-retention: 30d}}": true,
		"{backup-url: /b, backup: {retention: 30d}}":                true,
		"ETCD_BACKUP_RETENTION=30d TROUPE_BACKUP_URL=/b":            true,
		"ETCD_NAME=a TROUPE_RETENTION=30d TROUPE_BACKUP_URL=/b":     true,
		"{backup-url: /b, backup-retention: 9d, retention: 30d}":    false,
		"{backup-url: /b, compaction-retention: 1h}":                false,
	} {
		o, err := parseAny(t, input)
		warned := strings.Contains(fmt.Sprint(o.warnings), "nothing is pruned")
		if err != nil || warned != keepsAll || (o.node.Archive.Retention == 0) != keepsAll {
			t.Errorf("%s: error %v, retention %v, warnings %q", input, err, o.node.Archive.Retention, o.warnings)
		}
	}
}
