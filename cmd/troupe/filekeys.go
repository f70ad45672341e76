package main

import (
	"flag"
	"net/url"
	"os"
	"slices"
	"strings"

	"troupe/cmd/node"
)

// The sections of the file that hold TLS settings.
const sectionClientTLS, sectionPeerTLS = "client-transport-security", "peer-transport-security"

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

// meantInSection suggests what an unknown key of a section stands for.
func meantInSection(fs *flag.FlagSet, section, key string) string {
	keys := sortedKeys(sections[section])
	plain := strings.TrimPrefix(strings.TrimPrefix(strings.ReplaceAll(key, "_", "-"), "experimental-"), "peer-")
	meant := meantTLSFlag(section, plain)
	for _, known := range keys {
		name := sections[section][known]
		if slices.Contains([]string{plain, plain + "-file"}, known) || strings.TrimPrefix(name, "peer-") == plain ||
			meant != "" && name == meant {
			return "; did you mean " + known + "?"
		}
	}
	if fs.Lookup(key) != nil && tlsSectionOf(key) == "" {
		return "; it belongs at the top level, without indentation"
	}
	return didYouMeanOneOf(key, keys)
}
