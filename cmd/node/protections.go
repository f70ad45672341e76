package node

import (
	"context"
	"time"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/node/internal/protections"
	"troupe/cmd/node/internal/revocations"
	"troupe/proto"
)

// spawnProtections starts the actor that shares the member's backup settings and revocations with the other members.
func (t *Troupe) spawnProtections() error {
	t.settings.ID = t.Meta.Member
	if a := t.cfg.Archive; t.backup != nil {
		recipients, err := continuous.ParseRecipients(a.EncryptTo)
		if err != nil {
			return err
		}
		t.settings.Backup = &proto.BackupSettings{Store: protections.StoreID(t.backup.Store.String()),
			Keys: protections.PublicKeys(recipients), Retention: a.Retention, DefaultRetention: a.DefaultRetention}
	}
	cfg := protections.Config{
		Own: t.settings, Membership: t.Membership, Ready: t.hasJoined, Publish: t.publishWith,
		Retention: func() time.Duration { return t.archive.Retention() },
		Lists:     t.tls.client, Decoder: new(revocations.Decoder), Log: t.log, Metrics: t.Registry,
	}
	t.tls.client.Share(func() *proto.Revocations { return t.Membership().Revocations }, cfg.Decoder)
	var err error
	t.protections, err = protections.Spawn(t.System, cfg)
	return err
}

// publish proposes the member's name, client URLs and settings, and waits until the entry is applied.
func (t *Troupe) publish(ctx context.Context) error {
	return t.publishWith(ctx, t.settings.Publication(t.Membership()))
}
