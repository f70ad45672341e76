package doctor

import (
	"fmt"
	"testing"

	"github.com/spf13/cobra"

	"troupe/cmd/troupectl/internal/cli"
)

func TestConnectionFlags_LeaveOutTLSFromVariables(t *testing.T) {
	t.Setenv("ETCDCTL_CACERT", "ca.crt")
	t.Setenv("ETCDCTL_CERT", "root.crt")
	var flags []string
	root := &cobra.Command{Run: func(cmd *cobra.Command, _ []string) { flags = connectionFlags(cmd) }}
	root.SetArgs([]string{"--cert=own.crt", "--key=own.key"})
	cli.New(root).Execute(t.Context(), root)
	if got := fmt.Sprint(flags); got != "[--cert=own.crt --key=own.key]" {
		t.Errorf("the commands get %s", got)
	}
}
