package protections

import (
	"fmt"
	"testing"
	"time"

	"troupe/proto"
)

func TestBackupOverrides_NameTheMembersThatDiffer(t *testing.T) {
	type settings = proto.BackupSettings
	a, b := []string{"a"}, []string{"b"}
	for name, c := range map[string]struct {
		own, m2, m3 settings
		agreed      []string
		retention   time.Duration
		want        string
	}{
		"all are equal":        {settings{Keys: a}, settings{Keys: a}, settings{Keys: a}, a, 0, ""},
		"an outdated key":      {settings{Keys: a}, settings{Keys: b}, settings{Keys: b}, b, 0, "backup-encrypt-to[m2 m3]"},
		"a return is held up":  {settings{Keys: a}, settings{Keys: a}, settings{Keys: b}, b, 0, "backup-encrypt-to[m3]"},
		"no agreement":         {settings{Keys: a}, settings{Keys: b}, settings{}, nil, 0, ""},
		"no key, no agreement": {settings{}, settings{Keys: b}, settings{}, nil, 0, "backup-encrypt-to[m2]"},
		"nobody has keys":      {settings{}, settings{}, settings{}, a, 0, "backup-encrypt-to[]"},
		"another store":        {settings{Retention: 1}, settings{Store: "x", Keys: b}, settings{Retention: 1}, nil, 1, ""},
		"a shorter retention":  {settings{Retention: 1}, settings{Retention: 1}, settings{}, nil, 0, "backup-retention[m3]"},
		"the default yields": {settings{Retention: 1, DefaultRetention: true}, settings{Retention: 2},
			settings{Retention: 2}, nil, 2, ""},
	} {
		m := &proto.Membership{Settings: map[proto.MemberID]*proto.MemberSettings{}}
		for i, backup := range []*settings{&c.own, &c.m2, &c.m3} {
			id := proto.MemberID(i + 1)
			m.Members = append(m.Members, proto.Member{ID: id, Name: fmt.Sprint("m", id)})
			if m.Settings[id] = (&proto.MemberSettings{Backup: backup}); c.agreed != nil {
				m.Settings[id].Agreement = &proto.KeyAgreement{Keys: c.agreed}
			}
		}
		got := ""
		for _, o := range (Own{1, &c.own}).backupOverrides(m, c.retention) {
			got += fmt.Sprintf("%s%v", o.flag, o.members)
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
