//go:build slow

package tls

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"troupe/integration/harness"
)

// mode is a way to run a member. All but plain have https URLs.
type mode struct{ name, flags string }

var (
	plain      = mode{"http", ""}
	encrypted  = mode{"certificates without a CA", pairs}
	verified   = mode{"mutual TLS", mutual}
	selfSigned = mode{"auto-TLS", "--auto-tls --peer-auto-tls "}
	tlsModes   = [...]mode{plain, encrypted, verified, selfSigned}
)

// What a start says about a setting. TestIncoming, TestOutgoing and the tests of authentication show the effects.
const (
	applies    = ""
	notSecure  = "the TLS flags do not apply"
	noEffect   = "has no effect"
	noCaller   = "keeps no caller out"
	turnedOff  = "--peer-auto-tls turns off"
	ignored    = "is ignored"
	systemCAs  = "every CA that the system trusts"
	unlikeEtcd = "unlike in etcd"
)

var remarks = []string{notSecure, noEffect, noCaller, turnedOff, ignored, systemCAs, unlikeEtcd, "are ignored",
	"hashed at cost 10"}

// tlsSettings has a column for each of tlsModes.
var tlsSettings = map[string][len(tlsModes)]string{
	"--cert-file=$cert --key-file=$key":           {notSecure, applies, applies, ignored},
	"--trusted-ca-file=$ca":                       {notSecure, applies, applies, unlikeEtcd},
	"--client-cert-auth":                          {notSecure, systemCAs, applies, unlikeEtcd},
	"--client-crl-file=$crl":                      {notSecure, noCaller, applies, noCaller},
	"--client-cert-allowed-hostname=localhost":    {notSecure, noCaller, applies, noCaller},
	"--auto-tls":                                  {notSecure, ignored, ignored, applies},
	"--peer-cert-file=$cert --peer-key-file=$key": {notSecure, applies, applies, ignored},
	"--peer-trusted-ca-file=$ca":                  {notSecure, applies, applies, turnedOff},
	"--peer-client-cert-auth":                     {notSecure, systemCAs, applies, turnedOff},
	"--peer-crl-file=$crl":                        {notSecure, noCaller, applies, turnedOff},
	"--peer-cert-allowed-cn=member":               {notSecure, noCaller, applies, turnedOff},
	"--peer-cert-allowed-hostname=localhost":      {notSecure, noCaller, applies, turnedOff},
	"--peer-auto-tls":                             {notSecure, ignored, ignored, applies},
	"--peer-skip-client-san-verification":         {noEffect, noEffect, applies, noEffect},
	"--tls-min-version=TLS1.3":                    {noEffect, applies, applies, applies},
	"--tls-max-version=TLS1.2":                    {noEffect, applies, applies, applies},
	"--self-signed-cert-validity=2":               {noEffect, noEffect, noEffect, applies},
	"--host-whitelist=localhost":                  {applies, noEffect, noEffect, noEffect},
	"--cipher-suites=TLS_AES_256_GCM_SHA384":      {noEffect, noEffect, noEffect, noEffect},

	"--cipher-suites=TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256": {noEffect, applies, applies, applies},
	"--client-cert-file=$cert --client-key-file=$key":         {noEffect, noEffect, noEffect, noEffect},
	// It is for dialing, which a member without an https URL does while TLS is being turned on.
	"--peer-client-cert-file=$cert --peer-client-key-file=$key": {applies, applies, applies, applies},
}

// otherSettings do not depend on TLS. Each names its mode itself.
var otherSettings = map[string]string{
	"--auth-token-ttl=60": applies,
	"--auth-token-ttl=60 --auth-token=jwt,sign-method=ES256,priv-key=$key": noEffect,
	"--auth-token=simple,ttl=1m":                                     "are ignored",
	"--auth-token=jwt,sign-method=ES256,priv-key=$key,ttl=1m":        applies,
	"--auth-token=jwt,sign-method=ES256,pub-key=$cert":               applies,
	"--auth-token=jwt,sign-method=ES256,pub-key=$cert,ttl=1m":        noEffect,
	"--auth-token=jwt,sign-method=HS256,priv-key=$key,pub-key=$cert": noEffect,
	"--bcrypt-cost=12":                                    applies,
	"--bcrypt-cost=40":                                    "hashed at cost 10",
	"--audit-log-max-bytes=1000000":                       noEffect,
	"--audit-log-max-bytes=1000000 --audit-log=$ca.log":   applies,
	"--audit-log-max-bytes=1000000 --audit-log=$ca.link":  applies,
	"--audit-log-max-bytes=1000000 --audit-log=/dev/null": noEffect,
	"--discovery-cacert=$ca":                              noEffect,
	"--discovery-user=ann --discovery-password=secret":    noEffect,
}

// Each setting of authentication, tokens, TLS and the audit log applies in every mode, or the start says that it does
// not. The member has data, so it starts in each case.
func TestSettings_ApplyOrTheStartSaysSo(t *testing.T) {
	harness.Slow(t)
	harness.TroupeOnly(t, "etcd ignores most of them silently")
	t.Parallel()
	p := newParties(t)
	must(t, os.Symlink(p.files["ca"]+".log", p.files["ca"]+".link"))
	for column, m := range tlsModes {
		t.Run(m.name, func(t *testing.T) {
			t.Parallel()
			s := harness.New(t, harness.Options{})
			p.expectRemark(t, s, m, "", applies)
			for setting, row := range tlsSettings {
				p.expectRemark(t, s, m, setting, row[column])
			}
			if m == plain {
				for setting, want := range otherSettings {
					p.expectRemark(t, s, m, setting, want)
				}
			}
		})
	}
}

func (p *parties) expectRemark(t *testing.T, s *harness.Server, m mode, setting, want string) {
	t.Helper()
	args := slices.Concat(quickStart, p.args(m.flags+setting))
	if m != plain {
		s.PeerURL = "https://" + endpointOf(s.PeerURL).address
		args = append(args, "--listen-client-urls=https://"+s.Endpoint())
	}
	s.SetArgs(args...)
	must(t, s.Launch())
	if !s.Log().Wait(harness.Context(t, limit), harness.ReadyMessage) {
		t.Fatalf("%s: the member did not start:\n%s", setting, s.Log().Ending())
	}
	s.Kill(t)
	said := slices.DeleteFunc(slices.Clone(remarks), func(remark string) bool { return !s.Log().Contains(remark) })
	if want == applies && len(said) > 0 || want != applies && !slices.Contains(said, want) {
		t.Errorf("%s: the start says %q, want %q", setting, said, want)
	}
}

func TestSettings_TheTablesHaveEveryFlag(t *testing.T) {
	page, err := os.ReadFile("../../../docs/configuration.md")
	must(t, err)
	var tried string
	for setting := range tlsSettings {
		tried += setting + " "
	}
	for setting := range otherSettings {
		tried += setting + " "
	}
	flags := 0
	for section := range strings.SplitSeq(string(page), "\n## ") {
		if !strings.HasPrefix(section, "TLS for") && !strings.HasPrefix(section, "Authentication and audit") {
			continue
		}
		for _, row := range regexp.MustCompile("(?m)^\\| `(--[a-z-]+)`").FindAllStringSubmatch(section, -1) {
			flags++
			if !regexp.MustCompile(row[1] + "[ =]").MatchString(tried) {
				t.Errorf("no row has %s", row[1])
			}
		}
	}
	if flags == 0 {
		t.Error("the manual's sections were not found")
	}
}
