package main

import (
	"errors"
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"troupe/cmd/internal/configfile"
)

// A setting can be written down and yet not count: the file replaces all flags and variables, only its first document
// is read, a repeated key or section replaces the earlier one, and an unknown key is ignored. As with etcd, that is
// mostly a warning. But a member that has lost its backup's key uploads plaintext, and a TLS port that has lost its CA
// or its revocation list admits strangers, while everything seems to work. So these stop the start.

const (
	flagEncryptTo = "backup-encrypt-to"
	flagClientCA  = "trusted-ca-file"
	flagPeerCA    = "peer-trusted-ca-file"
	flagClientCRL = "client-crl-file"
	flagPeerCRL   = "peer-crl-file"
)

var protectingFlags = []string{flagEncryptTo, flagClientCA, flagPeerCA, flagClientCRL, flagPeerCRL}

var errLostProtection = errors.New("correct or remove it")

// mention is a place that gives a value for one of protectingFlags, whether or not that place counts.
type mention struct{ flag, origin string }

var (
	agePublicKey = regexp.MustCompile(`\bage1[a-z0-9]{50,}`)
	// tlsFileKey matches the names under which older releases of etcd, and other programs, take a CA or a CRL.
	tlsFileKey = regexp.MustCompile(`^(peer|client)?(trusted)?(ca|crl)(cert)?(file)?$`)
	tlsSection = regexp.MustCompile(`transport|security`)
)

// meantProtection returns the flag that a value seems meant for, or "". section is empty at the top level.
func meantProtection(fs *flag.FlagSet, section, key, value string) string {
	key = strings.ReplaceAll(strings.ToLower(key), "_", "-")
	section = strings.ToLower(section)
	if key == flagEncryptTo || agePublicKey.MatchString(value) {
		return flagEncryptTo
	}
	if section != "" && !tlsSection.MatchString(section) {
		return ""
	}
	if !tlsFileKey.MatchString(strings.ReplaceAll(key, "-", "")) {
		key = nearest(key, flagNames(fs))
	}
	match := tlsFileKey.FindStringSubmatch(strings.ReplaceAll(key, "-", ""))
	if match == nil {
		return ""
	}
	switch peer, crl := match[1] == "peer" || strings.Contains(section, "peer"), match[3] == "crl"; {
	case peer && crl:
		return flagPeerCRL
	case peer:
		return flagPeerCA
	case crl:
		return flagClientCRL
	}
	return flagClientCA
}

// mentionsBeside searches the command line, which fs has read, and the environment. An ETCD_* variable counts only
// under its flag's exact name, because any other may belong to another program.
func mentionsBeside(fs *flag.FlagSet, environ []string) (found []mention) {
	for _, name := range protectingFlags {
		if fs.Lookup(name).Value.String() != "" {
			found = append(found, mention{name, "the flag --" + name})
		}
	}
	for _, entry := range environ {
		key, value, _ := strings.Cut(entry, "=")
		prefix, name, _ := strings.Cut(strings.ReplaceAll(key, "_", "-"), "-")
		name = strings.ToLower(name)
		ours := prefix == "TROUPE" || prefix == "ETCD" && slices.Contains(protectingFlags, name)
		if !ours || strings.TrimSpace(value) == "" {
			continue
		}
		if meant := meantProtection(fs, "", name, value); meant != "" {
			found = append(found, mention{meant, "the variable " + key})
		}
	}
	return found
}

func mentionsIn(fs *flag.FlagSet, file *configfile.File) (found []mention) {
	for _, entry := range file.Strings() {
		if meant := meantProtection(fs, entry.Section, entry.Key, entry.Value); meant != "" {
			key := strings.TrimPrefix(entry.Section+"."+entry.Key, ".")
			found = append(found, mention{meant, "the key " + key + " in " + file.Path})
		}
	}
	return found
}

// exposure says what the member would do for lack of a flag. It is empty if the flag is set, or has nothing to protect.
func (o *options) exposure(name string) string {
	if name == flagEncryptTo {
		if o.node.Archive.URL != "" && strings.Trim(o.node.Archive.EncryptTo, ", ") == "" {
			return "the backup would not be encrypted"
		}
		return ""
	}
	section := tlsSectionOf(name)
	port, _, _ := strings.Cut(section, "-")
	c, listens := o.tlsSide(section)
	switch isCA := name == flagClientCA || name == flagPeerCA; {
	case listens && isCA && c.TrustedCAFile == "":
		return "the " + port + " port would admit callers without a certificate from that CA"
	case listens && !isCA && c.CRLFile == "" && (c.TrustedCAFile != "" || c.ClientCertAuth):
		return "the " + port + " port would admit revoked certificates"
	}
	return ""
}

// checkProtection refuses the options if a protection is written down and does not apply.
func (o *options) checkProtection(mentions []mention) (err error) {
	for _, name := range protectingFlags {
		i := slices.IndexFunc(mentions, func(m mention) bool { return m.flag == name })
		if exposure := o.exposure(name); i >= 0 && exposure != "" {
			err = errors.Join(err, fmt.Errorf("%s does not apply, so %s: %w; %s", mentions[i].origin, exposure,
				errLostProtection, o.placeOf(name)))
		}
	}
	return err
}

func (o *options) placeOf(name string) string {
	section := tlsSectionOf(name)
	switch {
	case o.configFile == "":
		return "the setting is --" + name
	case section == "":
		return "the file must have " + name + " once, at the top level of its first document"
	case name == flagPeerCA:
		name = flagClientCA // its key in the section
	}
	return fmt.Sprintf("the file's first document must have one section %s, with %s in it", section, name)
}
