package authcmd

import (
	"bufio"
	"context"
	"errors"
	"io"
	"os"
	"strings"

	"troupe/cmd/troupectl/internal/cli"
)

const interactiveHelp = "ask twice for the password; if false, read one line of standard input"

// newPassword asks for a password that is to be set.
func newPassword(ctx context.Context, e *cli.Env, user string, interactive bool) (string, error) {
	in := bufio.NewReader(e.In)
	ask := func(prompt string) (string, error) {
		if file, ok := e.In.(*os.File); ok && cli.IsTerminal(file) {
			return cli.ReadPassword(ctx, prompt)
		}
		line, err := cli.Interruptible(ctx, func() (string, error) { return in.ReadString('\n') })
		if errors.Is(err, io.EOF) {
			err = nil
		}
		return strings.TrimRight(line, "\r\n"), err
	}
	password, err := ask("New password for " + cli.Text(user) + ": ")
	if err != nil {
		return "", err
	}
	if !interactive {
		password = strings.TrimSpace(password)
	}
	if password == "" {
		return "", cli.Usage("the password is empty; type one in a terminal, or pipe it in with --interactive=false")
	}
	if !interactive {
		return password, nil
	}
	repeated, err := ask("Repeat it: ")
	if err == nil && repeated != password {
		return "", cli.Usage("the two passwords differ; try again, or pipe in one line with --interactive=false")
	}
	return password, err
}
