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

// CheckBackupKeys refuses a member that is about to join without data, if it would encrypt the backup to a key that no
// other member has.
//
// Say that a key has leaked, and m1 to m3 have got a new one. A year later m4 joins with settings that nobody has
// updated. Once m4 comes to write the backup, the leaked key reads every secret again.
//
// The members' agreement on their keys does not replace this check, because a new member votes too. After two such
// hosts have replaced m2 and m3, the leaked key would have a majority.
//
// The member joins if another one is silent or does not name its keys, because that one may have the key. With auto
// it joins too: a rollout may bring a new key and an empty volume at once, and its old voter is gone by now.
func CheckBackupKeys(ctx context.Context, client StatusClient, c *config.Config, plan Plan) error {
	recipients, _ := continuous.ParseRecipients(c.Archive.EncryptTo) // Validate has reported the error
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
