package certs

import (
	"strings"
	"testing"
	"time"
)

func TestTrust_FollowsTheBundle(t *testing.T) {
	cas := map[rune]*identity{'a': issue(t, nil), 'b': issue(t, nil), 'c': issue(t, nil)}
	peers := map[rune]*member{}
	for name, ca := range cas {
		peers[name] = load(t, configFor(t, issue(t, ca), cas['a']))
	}
	type step struct {
		minute          time.Duration
		bundle, trusted string
	}
	for name, steps := range map[string][]step{
		"replaced":                   {{0, "b", "ab"}, {59, "b", "ab"}, {60, "b", "b"}},
		"replaced twice":             {{0, "b", "ab"}, {30, "c", "abc"}, {60, "c", "bc"}, {90, "c", "c"}},
		"withdrawn":                  {{0, "ab", "ab"}, {0, "b", "b"}},
		"withdrawn during the grace": {{0, "b", "ab"}, {1, "ab", "ab"}, {1, "b", "b"}},
		"written in two parts":       {{0, "b", "ab"}, {0, "ba", "ab"}, {90, "ba", "ab"}},
		"undone":                     {{0, "b", "ab"}, {1, "a", "a"}},
		"emptied during the grace":   {{0, "b", "ab"}, {60, "", "b"}},
	} {
		t.Run(name, func(t *testing.T) {
			m := load(t, configFor(t, issue(t, cas['a']), cas['a']))
			began := time.Now()
			for _, step := range steps {
				var bundle []byte
				for _, ca := range step.bundle {
					bundle = append(bundle, cas[ca].certPEM...)
				}
				write(t, m.cfg.TrustedCAFile, bundle)
				m.Poll(began.Add(step.minute * time.Minute))
				replaced := len(step.trusted) - max(1, len(step.bundle))
				if got := m.metric(t, "troupe_tls_replaced_cas"); int(got) != replaced {
					t.Errorf("%+v: the gauge counts %v replaced CAs", step, got)
				}
				for ca, peer := range peers {
					want := ruleTrustedCA
					if strings.ContainsRune(step.trusted, ca) {
						want = ""
					}
					m.wantAccept(t, ClientPort, peer, want)
					m.wantDial(t, peer, want)
				}
			}
		})
	}
}

func TestTrust_AReplacedCAKeepsItsRevocations(t *testing.T) {
	old, next := issue(t, nil), issue(t, nil)
	leaked := issue(t, old)
	cfg := configFor(t, issue(t, old), old)
	write(t, cfg.CRLFile, revoke(t, old, leaked))
	m := load(t, cfg)
	write(t, cfg.TrustedCAFile, next.certPEM)
	write(t, cfg.CRLFile, revoke(t, next))
	m.wantAccept(t, ClientPort, load(t, configFor(t, leaked, old)), ruleCRL)
	m.wantAccept(t, ClientPort, m, "")
	m.Poll(time.Now().Add(replacedCAGrace))
	m.wantLog(t, 1, "stays trusted")
	m.wantLog(t, 1, "no longer trusted")
}
