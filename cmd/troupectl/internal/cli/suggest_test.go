package cli

import (
	"errors"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestSuggestionsGetTheFlagsThatTheyNeed(t *testing.T) {
	for suggested, want := range map[string]string{
		"doctor":                  "doctor --endpoints=a.test:1 --user=root",
		"doctor --endpoints URLS": "doctor --endpoints URLS --user=root",
		"doctor --help":           "doctor --help",
		"data":                    "data",
		`backup log ""`:           `backup log "" --url='my backup'`,
		"backup log -- -key":      "backup log --url='my backup' -- -key",
	} {
		log := &cobra.Command{Use: "log", RunE: func(*cobra.Command, []string) error {
			return errors.New("`troupectl " + suggested + "`")
		}}
		log.Flags().String("url", "", "")
		backup := &cobra.Command{Use: "backup"}
		backup.AddCommand(log)
		root := &cobra.Command{Use: "troupectl"}
		root.AddCommand(backup, &cobra.Command{Use: "doctor"}, &cobra.Command{Use: "data"})
		root.SetArgs([]string{"backup", "log", "--url=my backup", "--endpoints=a.test:1", "--user=root:secret"})
		var out strings.Builder
		root.SetErr(&out)
		New(root).Execute(t.Context(), root)
		if out.String() != "Error: `troupectl "+want+"`\n" {
			t.Errorf("%q became %q", suggested, &out)
		}
	}
}

func TestADeniedUserIsNotToldToGrantItselfAccess(t *testing.T) {
	root := &cobra.Command{Use: "troupectl", RunE: func(*cobra.Command, []string) error {
		return errors.New("etcdserver: permission denied")
	}}
	root.AddCommand(&cobra.Command{Use: "role"})
	root.SetArgs([]string{"--user=app:secret"})
	var out strings.Builder
	root.SetErr(&out)
	New(root).Execute(t.Context(), root)
	if !strings.HasSuffix(out.String(), "KEY --user root\"\n") {
		t.Error(&out)
	}
}

func TestADeniedCertificateIsNotToldOfRootsPassword(t *testing.T) {
	root := &cobra.Command{Use: "troupectl", RunE: func(*cobra.Command, []string) error {
		return errors.New("etcdserver: permission denied")
	}}
	root.AddCommand(&cobra.Command{Use: "role"})
	root.SetArgs([]string{"--cert=app.crt", "--key=app.key"})
	var out strings.Builder
	root.SetErr(&out)
	New(root).Execute(t.Context(), root)
	if !strings.HasSuffix(out.String(), "readwrite KEY\n") || strings.Contains(out.String(), "--user root") {
		t.Error(&out)
	}
}
