package bootstrap

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/node/internal/config"
	"troupe/proto"
	"troupe/raftactor/transport/peerapi"
)

// StatusClient is the part of peerapi.Client that CheckBackupKeys uses.
type StatusClient interface {
	Status(ctx context.Context, peerURL string, cluster proto.ClusterID, id proto.MemberID) (peerapi.Status, error)
}

// CheckBackupKeys returns an error if a member that is about to join without data would encrypt the continuous backup
// to a key that no other member uses.
//
// Suppose that a key has leaked, and that m1, m2 and m3 have been given a new one. A year later, m4 joins with old
// settings that still contain the leaked key. As soon as m4 writes the backup, the leaked key can decrypt every secret
// again.
//
// The members also agree on the backup's keys by majority, but that does not replace this check, because a new member
// takes part in that majority. If two hosts with the old settings replaced m2 and m3, the leaked key would have a
// majority.
//
// The check passes if another member does not respond or does not report its keys, because that member may use the key.
// It also passes if no other member has a continuous backup. The check is skipped with --initial-cluster-state=auto.
// There a rollout may bring a new key and an empty volume at once, and the voter that this member replaces has already
// been removed.
func CheckBackupKeys(ctx context.Context, client StatusClient, c *config.Config, plan Plan) error {
	recipients, _ := continuous.ParseRecipients(c.Archive.EncryptTo) // Validate has already reported any error
	if !plan.Joining || c.Archive.URL == "" || c.InitialClusterState == config.StateAuto {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second+c.Election)
	defer cancel()
	unshared := continuous.KeyIDs(recipients)
	var theirs []string
	for _, m := range plan.Members {
		if len(unshared) == 0 || m.ID == plan.Member || !hasStarted(m) {
			continue
		}
		status, err := client.Status(ctx, m.PeerURLs[0], plan.Cluster, m.ID)
		if err != nil || status.Backup != nil && status.Backup.Keys == "" {
			return nil //nolint:nilerr // nothing is known against the keys
		}
		if status.Backup != nil {
			theirs = append(theirs, strings.Fields(status.Backup.Keys+" "+status.Backup.KeysInForce)...)
			unshared = slices.DeleteFunc(unshared, func(key string) bool { return slices.Contains(theirs, key) })
		}
	}
	if len(unshared) == 0 || len(theirs) == 0 {
		return nil
	}
	return fmt.Errorf("--backup-encrypt-to has a key that no other member has, and that may have been replaced: its ID "+
		"is %s, and theirs are %s. Copy the setting from a running member, also into the settings.yaml of troupectl init. "+
		"If the key is new, join with theirs, and change it afterwards", strings.Join(unshared, " "),
		strings.Join(slices.Compact(slices.Sorted(slices.Values(theirs))), " "))
}
