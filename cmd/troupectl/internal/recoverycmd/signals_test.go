package recoverycmd

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"testing"

	"github.com/spf13/cobra"

	"troupe/cmd/troupectl/internal/cli"
)

const stallingCommand = "TROUPE_TEST_STALLING_COMMAND"

// stallingOutput announces its first write on standard output, and completes it when standard input ends.
type stallingOutput struct{}

func (stallingOutput) Write(p []byte) (int, error) {
	fmt.Println("stalled")
	_, err := io.Copy(io.Discard, os.Stdin)
	return len(p), err
}

// TestMain also is the process that TestSignals_LeaveNoDatabase starts.
func TestMain(m *testing.M) {
	args := strings.Split(os.Getenv(stallingCommand), "\n")
	if len(args) < 2 {
		os.Exit(m.Run())
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM) // as in main
	context.AfterFunc(ctx, stop)
	root := &cobra.Command{Use: "troupectl"}
	root.SetOut(stallingOutput{})
	root.SetErr(stallingOutput{})
	root.SetArgs(args)
	e := cli.New(root)
	root.AddCommand(Command(e))
	os.Exit(e.Execute(ctx, root))
}

func TestSignals_LeaveNoDatabase(t *testing.T) {
	t.Parallel()
	// Under nohup the commands would inherit that SIGHUP is ignored. They do not inherit a handler.
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)
	h, url := accident(t, "")
	// The restores stall in their warning that this base is unusable.
	must(t, os.Truncate(url[len("--url="):]+"/"+h.Base().Name, 10))
	for _, command := range []string{
		"export /a/ --to-revision=101 --temp-dir=.", "log /a/ --temp-dir=.", "restore --snapshot-file=new",
		"restore --data-dir=.",
	} {
		for _, signals := range [][]syscall.Signal{
			{syscall.SIGHUP}, {syscall.SIGQUIT}, {syscall.SIGABRT}, {syscall.SIGINT, syscall.SIGTERM},
		} {
			t.Run(fmt.Sprint(command, signals), func(t *testing.T) {
				cmd, _ := stall(t, "", command, url)
				for _, sig := range signals {
					must(t, cmd.Process.Signal(sig))
				}
				if cmd.Wait() == nil {
					t.Error("it has succeeded")
				}
				wantFiles(t, cmd.Dir, 0)
			})
		}
	}
	t.Run("nohup", func(t *testing.T) {
		cmd, resume := stall(t, "trap '' HUP;", "restore --snapshot-file=new", url)
		must(t, cmd.Process.Signal(syscall.SIGHUP))
		must(t, resume.Close())
		must(t, cmd.Wait())
		wantFiles(t, cmd.Dir, 1)
	})
}

// stall runs a command in an empty directory until it has a database there.
func stall(t *testing.T, prelude, command, url string) (_ *exec.Cmd, resume io.Closer) {
	self, err := os.Executable()
	must(t, err)
	cmd := exec.CommandContext(t.Context(), "/bin/sh", "-c", prelude+`exec "$0"`, self)
	cmd.Dir = t.TempDir()
	cmd.Env = []string{stallingCommand + "=backup\n" + strings.ReplaceAll(command, " ", "\n") + "\n" + url}
	in, err := cmd.StdinPipe()
	must(t, err)
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	_, err = bufio.NewReader(out).ReadString('\n')
	must(t, err)
	wantFiles(t, cmd.Dir, 1)
	return cmd, in
}
