package sshhost

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"unicode"
)

// These errors are the reasons why a session cannot be opened, or has ended. They are returned wrapped with the host's
// name and a remedy.
var (
	ErrBadName     = errors.New("not a host name or an address")
	ErrUnreachable = errors.New("no login over ssh")
	ErrSudo        = errors.New("sudo is refused")
	ErrLocked      = errors.New("locked by another apply")
	ErrLost        = errors.New("the ssh session has ended")
	ErrSameMachine = errors.New("the same machine")
)

// ErrTimeout means that the host has killed a command because it reached its Command.Limit.
var ErrTimeout = errors.New("a command still hung")

// ExitError means that a command ran and exited with a status other than 0. The session remains usable.
type ExitError struct {
	Host   string
	Status int
	Stderr string
}

func (e *ExitError) Error() string {
	return fmt.Sprintf("%s: exit status %d%s", e.Host, e.Status, quote(e.Stderr))
}

// loginRemedy returns advice for a failed login, chosen by complaint, the text that ssh wrote to standard error.
func loginRemedy(host, complaint string) string {
	switch {
	case strings.Contains(complaint, "HOST IDENTIFICATION HAS CHANGED"):
		return fmt.Sprintf("if the host was reinstalled, run `ssh-keygen -R %s`, and then `ssh %[1]s` to check its new key",
			host)
	case strings.Contains(complaint, "Host key verification failed"):
		return fmt.Sprintf("run `ssh %s` once, and check its host key", host)
	case strings.Contains(complaint, "Permission denied"):
		return "load your key with ssh-add, or set User and IdentityFile for this host in ~/.ssh/config"
	default:
		return fmt.Sprintf("check that the host is up, and that `ssh %s bash --version` works without a question", host)
	}
}

// quote formats the last lines of a program's error output, to be appended to a message. It replaces unprintable
// characters, so that the text cannot send control sequences to a terminal.
func quote(complaint string) string {
	const most = 8
	var lines []string
	for line := range strings.Lines(complaint) {
		if line = strings.TrimSpace(strings.Map(printable, line)); line != "" {
			lines = append(lines, line)
		}
	}
	if len(lines) == 0 {
		return ""
	}
	return " (" + strings.Join(lines[max(0, len(lines)-most):], " / ") + ")"
}

func printable(r rune) rune {
	if unicode.IsPrint(r) {
		return r
	}
	return ' '
}

// tail keeps the end of what ssh writes to its standard error.
type tail struct {
	mu   sync.Mutex
	text []byte
}

func (t *tail) Write(p []byte) (int, error) {
	const most = 4096
	t.mu.Lock()
	defer t.mu.Unlock()
	t.text = append(t.text, p...)
	t.text = t.text[max(0, len(t.text)-most):]
	return len(p), nil
}

func (t *tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return string(t.text)
}
