package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
)

// Confirm prints the plan, and returns an error unless yes is set or the user agrees at a prompt. It prompts only if
// standard input is a terminal, because a pipe may carry the rest of a shell script.
func Confirm(ctx context.Context, e *Env, yes bool, printPlan func(io.Writer)) error {
	out := bufio.NewWriter(e.Out)
	if e.JSON() || !yes && !IsTerminal(e.Out) && IsTerminal(e.Err) {
		out.Reset(e.Err) // keep the plan out of JSON output, and visible to the user who is asked
	}
	printPlan(out)
	if err := out.Flush(); err != nil || yes {
		return err
	}
	if keyboard, ok := e.In.(*os.File); !ok || !IsTerminal(keyboard) {
		return errors.New("there is no terminal to ask for a confirmation; add --yes to apply this plan")
	}
	fmt.Fprint(e.Err, "Apply this plan? [y/N] ")
	response, err := Interruptible(ctx, func() (string, error) { return bufio.NewReader(e.In).ReadString('\n') })
	response = strings.ToLower(strings.TrimSpace(response))
	if err != nil || response != "y" && response != "yes" {
		return errors.New("the plan was not confirmed")
	}
	return nil
}
