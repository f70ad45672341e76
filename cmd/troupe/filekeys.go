package main

import (
	"flag"
	"net/url"
	"os"
	"slices"
	"strings"

	"troupe/cmd/node"
)

// These are the sections of the configuration file that hold TLS settings.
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

// flagOnly reports whether etcd reads key only as a flag, and not as a top-level key of its configuration file. It does
// not cover the TLS flags, which classifyTLSKeys handles.
func flagOnly(key string) bool {
	return slices.ContainsFunc([]string{"discovery-", "raft-", "socket-"}, func(prefix string) bool {
		return strings.HasPrefix(key, prefix) && !strings.HasPrefix(key, "discovery-srv")
	})
}

// tlsSide returns the client or peer TLS settings that a section of the file stands for. listens is true if the member
// listens on a TLS URL that uses these settings.
func (o *options) tlsSide(section string) (settings *node.TLSConfig, listens bool) {
	c := &o.node
	settings, urls := &c.PeerTLS, c.ListenPeerURLs
	if section == sectionClientTLS {
		settings = &c.ClientTLS
		urls = slices.Concat(c.ListenClientURLs, c.ListenClientHTTPURLs, c.ListenMetricsURLs, c.ListenDebugURLs)
	}
	return settings, slices.ContainsFunc(urls, func(u url.URL) bool { return u.Scheme == "https" || u.Scheme == "unixs" })
}

// classifyTLSKeys handles TLS flags that are written as top-level keys of the configuration file. etcd ignores them
// there, and reads them only in their TLS section. preview holds the options from all other keys.
//
//   - If the member listens with TLS on the key's side (client or peer), the key may be what protects the port. So it
//     is applied, and an invalid value stops the start.
//   - Otherwise the key is an optional setting, which is dropped if it would stop the start.
//   - A key that turns off the verification of SANs is ignored if the section has a certificate. Such a file works on
//     etcd with that verification, and troupe must not weaken it.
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

// checkOptionalTLS checks that the TLS files can be read on each side (client or peer) that does not listen with TLS,
// but has TLS keys at the top level of the configuration file. etcd ignores such keys. An error at this point lets
// resolve drop them with a warning, whereas a later error would stop the start.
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

// meantInSection returns a hint for the warning about an unknown key in a section of the configuration file, such as ";
// did you mean cert-file?".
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
