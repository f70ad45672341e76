//go:build long

package clustersim

import "testing"

const (
	keyRules        = "raftactor/internal/membership/backupkeys.go"
	revocationRules = "cmd/node/internal/revocations/plan.go"
	backupActorDir  = "cmd/internal/backup/backupactor/"
)

// settingsMistakes are for TestSettings. The rules for etcd and earlier releases have a model in package protections.
var settingsMistakes = []mistake{
	{"one member changes the keys", keyRules, "votes >= needed", "true", keysInForce},
	{"a majority returns to a retired key", keyRules, "if includesRetired(current, keys)", "false", keysInForce},
	{"having no key wins", keyRules, "len(keys) > 0", "true", keysInForce},
	{"the first member after a restore chooses the keys", keyRules, "if current == nil", "false", keysInForce},
	{"a member keeps its own keys", "cmd/node/internal/protections/backup.go", "agreement != nil", "false", keysInForce},
	{"a member keeps the keys of its start", backupActorDir + "policy.go", "!c.keysOutdated()", "true", keysInForce},
	{"a member prunes by its own retention", backupActorDir + "retention.go",
		"before return append(slices.Clip(", "return []Retention{c.ownRetention()}", pruningKeeps},
	{"any list takes a revocation back", revocationRules, "l.Signer == r.Signer && l.replaces(r.Version)", "true",
		revocationsStay},
	{"no list takes a revocation back", revocationRules, "len(kept) < len(r.Serials)", "false", revocationsSpread},
	{"an outdated list revokes again", revocationRules, "r.Signer == l.Signer && r.replaces(l.Version)", "false",
		revocationsSpread},
}

func TestInjectedSettingsBugs(t *testing.T) { requireFound(t, "../../..", settingsMistakes) }
