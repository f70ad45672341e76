package main

import (
	"encoding/json"
	"flag"
	"net/url"
	"os"
	"slices"
	"strings"

	"troupe/cmd/node"
)

// The sections of the file that hold TLS settings.
const sectionClientTLS, sectionPeerTLS = "client-transport-security", "peer-transport-security"

// foldKeys lowers the case of all keys of a JSON object, which etcd matches in any case. As in etcd, of two spellings
// the last in byte order counts, unless it has no value, and objects are merged.
func foldKeys(body json.RawMessage, o *options) json.RawMessage {
	var object map[string]json.RawMessage
	if json.Unmarshal(body, &object) != nil || object == nil {
		return body
	}
	folded := map[string]json.RawMessage{}
	for _, key := range sortedKeys(object) {
		lower, value := strings.ToLower(key), foldKeys(object[key], o)
		if earlier, twice := folded[lower]; twice {
			o.warn("--config-file %s: the key %s is given in two spellings", o.configFile, lower)
			value = overlay(earlier, value)
		}
		folded[lower] = value
	}
	body, _ = json.Marshal(folded) // its values are JSON already
	return body
}

// overlay returns the value that results from reading later over earlier.
func overlay(earlier, later json.RawMessage) json.RawMessage {
	var merged, entries map[string]json.RawMessage
	switch {
	case string(later) == "null":
		return earlier
	case json.Unmarshal(earlier, &merged) != nil || merged == nil || json.Unmarshal(later, &entries) != nil:
		return later
	}
	for key, value := range entries {
		merged[key] = overlay(merged[key], value)
	}
	later, _ = json.Marshal(merged)
	return later
}

// tlsSectionOf returns the TLS section that has a key for the flag, or "".
func tlsSectionOf(flagName string) string {
	for _, section := range []string{sectionClientTLS, sectionPeerTLS} {
		for _, name := range sections[section] {
			if name == flagName {
				return section
			}
		}
	}
	return ""
}

// flagOnly reports whether etcd has a flag of this name, other than for TLS, but no top-level key.
func flagOnly(key string) bool {
	return slices.ContainsFunc([]string{"discovery-", "raft-", "socket-"}, func(prefix string) bool {
		return strings.HasPrefix(key, prefix) && !strings.HasPrefix(key, "discovery-srv")
	})
}

// tlsSide returns the settings of a TLS section, and whether the member listens with them.
func (o *options) tlsSide(section string) (settings *node.TLSConfig, listens bool) {
	c := &o.node
	settings, urls := &c.PeerTLS, c.ListenPeerURLs
	if section == sectionClientTLS {
		settings = &c.ClientTLS
		urls = slices.Concat(c.ListenClientURLs, c.ListenClientHTTPURLs, c.ListenMetricsURLs, c.ListenDebugURLs)
	}
	return settings, slices.ContainsFunc(urls, func(u url.URL) bool { return u.Scheme == "https" || u.Scheme == "unixs" })
}

// classifyTLSKeys decides on the TLS flags that are top-level keys, which etcd ignores. Where a port uses TLS they may
// be what protects it, so they apply or stop the start. Elsewhere they are optional. One that weakens a check is
// ignored if the section has the certificate, which makes the file work on etcd with that check. preview holds what
// the other settings say.
func classifyTLSKeys(settings []setting, preview *options) {
	for i := range settings {
		s := &settings[i]
		section, apply := tlsSectionOf(s.origin), s.apply
		if section == "" {
			continue
		}
		own, listens := preview.tlsSide(section)
		ignored := strings.HasSuffix(s.flag, "skip-client-san-verification") && own.CertFile != ""
		s.optional = !listens
		s.apply = func(fs *flag.FlagSet, o *options) error {
			switch {
			case ignored:
				o.warn("--config-file %s: %s is ignored, as by etcd: move it into %s", o.configFile, s.flag, section)
				return nil
			case !preview.set[s.flag]:
				o.warn("--config-file %s: %s applies, although etcd reads it only under %s", o.configFile, s.flag, section)
			}
			o.topLevelTLS = append(o.topLevelTLS, section)
			return apply(fs, o)
		}
	}
}

// checkOptionalTLS reads the files of a side that has optional top-level keys, while those can still be dropped.
func (o *options) checkOptionalTLS() error {
	for _, section := range o.topLevelTLS {
		c, listens := o.tlsSide(section)
		if listens {
			continue
		}
		for _, path := range []string{c.CertFile, c.KeyFile, c.ClientCertFile, c.ClientKeyFile, c.TrustedCAFile, c.CRLFile} {
			if _, err := os.ReadFile(path); path != "" && err != nil {
				return err
			}
		}
	}
	return nil
}

// renamedKeys are keys that guides put into a TLS section, with the key that they mean.
var renamedKeys = map[string]string{"ca-file": "trusted-ca-file", "cacert": "trusted-ca-file", "cert": "cert-file",
	"key": "key-file"}

// meantInSection suggests what an unknown key of a section stands for.
func meantInSection(fs *flag.FlagSet, section, key string) string {
	keys := sortedKeys(sections[section])
	plain := strings.TrimPrefix(strings.TrimPrefix(strings.ReplaceAll(key, "_", "-"), "experimental-"), "peer-")
	for _, known := range keys {
		if known == plain || known == renamedKeys[plain] || strings.TrimPrefix(sections[section][known], "peer-") == plain {
			return "; did you mean " + known + "?"
		}
	}
	if fs.Lookup(key) != nil && tlsSectionOf(key) == "" {
		return "; it belongs at the top level, without indentation"
	}
	return didYouMeanOneOf(key, keys)
}
