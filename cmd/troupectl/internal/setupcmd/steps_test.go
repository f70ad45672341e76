package setupcmd

import (
	"strings"
	"testing"
	"time"

	"troupe/cmd/troupectl/internal/clusterdir"
)

func TestByHand_FailsForAStepThatItCannotPrint(t *testing.T) {
	t.Chdir(t.TempDir())
	succeed(t, "init a=a")
	d, err := clusterdir.Open(clusterdir.DefaultPath, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	w := current(d)
	w.Hosts[0].Changing = true
	if _, err := byHand(d, w); err == nil || !strings.Contains(err.Error(), `"restart"`) {
		t.Errorf("got %v", err)
	}
}

func TestRevoke_FailsIfALostCopyMayHaveIssuedOtherCertificates(t *testing.T) {
	t.Chdir(t.TempDir())
	succeed(t, "init a=a")
	succeed(t, "cert client app")
	succeed(t, "cert client other")
	write(t, "troupe-cluster/ca/unseen", "app\n")
	succeed(t, "cert revoke other")
	status, out := execute(t, "cert", "revoke", "app")
	if status != 1 {
		t.Errorf("the status is %d", status)
	}
	expect(t, out, "Revoked app", "MAY STILL HAVE A VALID CERTIFICATE", "troupectl user delete app")
}

func TestInit_WarnsOfKeysThatExpire(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("AWS_PROFILE", "")
	write(t, "keys", "[default]\naws_access_key_id = a\naws_secret_access_key = b\naws_session_token = c\n")
	expect(t, succeed(t, "init a=a --backup-url s3://bucket/a --backup-credentials-file keys"), "when they expire")
}
