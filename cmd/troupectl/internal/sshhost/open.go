package sshhost

import (
	"bufio"
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

//go:embed session.bash
var sessionScript string

const (
	// loginTime limits the time to log in and take the locks. A hung home directory or directory server can block a login.
	loginTime = time.Minute
	// busyTime limits the wait for a command that an earlier session has left running.
	busyTime = 10 * time.Minute
)

// sshOptions override only those settings of the user's ssh configuration that could break or hang a session. Sessions
// to several hosts are opened at once, so ssh must not prompt for anything.
var sshOptions = []string{"-T", "-o", "BatchMode=yes", "-o", "RemoteCommand=none", "-o", "ClearAllForwardings=yes",
	"-o", "ConnectTimeout=10", "-o", "ServerAliveInterval=10", "-o", "ServerAliveCountMax=3"}

// hostName matches the host names that are safe to pass to ssh. It excludes anything that ssh would read as an option
// or a user name, or that the shell of a ProxyCommand would expand.
var hostName = regexp.MustCompile(`^[\w:][\w.:%-]*$`)

// Dialer opens sessions. Its zero value is ready for use.
type Dialer struct {
	// Waiting, if set, is called once when Open has to wait for a command that an earlier session has left running.
	Waiting func(host string)
	// Run, if set, is a random word that identifies one run of apply. All sessions of the run write it into their locks.
	// If the same run already holds a host's lock under another address, Open then fails with ErrSameMachine instead of
	// ErrLocked.
	Run string

	// Program, LockFile and Silence are for tests. Program replaces ssh, and LockFile replaces /run/troupe-apply. Silence
	// replaces the minute of inactivity after which the host ends a session.
	Program  string
	LockFile string
	Silence  time.Duration
}

// Open logs in, becomes root and locks the host. ctx limits only the opening; the session lasts until Close.
func (d Dialer) Open(ctx context.Context, host string) (*Session, error) {
	if !hostName.MatchString(host) {
		return nil, fmt.Errorf("%q: %w; a user or a port belongs in ~/.ssh/config", host, ErrBadName)
	}
	s, err := start(cmp.Or(d.Program, "ssh"), host)
	if err != nil {
		return nil, fmt.Errorf("%s: %w (%w); install OpenSSH's client here", host, ErrUnreachable, err)
	}
	silence := cmp.Or(d.Silence, time.Minute)
	stop := context.AfterFunc(ctx, s.kill)
	err = d.greet(s, silence)
	if !stop() {
		err = fmt.Errorf("%s: %w", host, context.Cause(ctx))
	}
	if err != nil {
		s.kill()
		return nil, err
	}
	go s.keepAlive(silence / 6)
	return s, nil
}

func start(program, host string) (*Session, error) {
	// Unlike the pipe of StdoutPipe, this one can be read to its end after ssh has exited.
	responses, stdout, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer stdout.Close()
	s := &Session{host: host, pipe: responses, responses: bufio.NewReader(responses), exited: make(chan struct{})}
	s.ssh = exec.Command(program, slices.Concat(sshOptions, []string{"--", host, "bash"})...)
	s.ssh.Stdout = stdout
	s.ssh.Stderr = &s.complaint
	s.ssh.WaitDelay = time.Second // a ControlMaster or a ProxyCommand may keep standard error open
	if s.requests, err = s.ssh.StdinPipe(); err == nil {
		err = s.ssh.Start()
	}
	if err != nil {
		responses.Close()
		return nil, err
	}
	go func() {
		_ = s.ssh.Wait() // errors are built from the host's last response and ssh's stderr, which explain more
		close(s.exited)
	}()
	return s, nil
}

// greet sends the session script and the hello request, and reads the host's responses until the session is ready.
func (d Dialer) greet(s *Session, silence time.Duration) error {
	timer := time.AfterFunc(loginTime, s.kill)
	defer timer.Stop()
	// This write fails if ssh has already exited. The read below then fails too, and reports the error.
	_, _ = io.WriteString(s.requests, sessionScript+request("hello", strconv.FormatFloat(silence.Seconds(), 'f', 3, 64),
		cmp.Or(d.LockFile, "/run/troupe-apply"), administrator()+d.runMark()+s.host))
	var reached string
	for {
		verb, rest, err := s.readResponse()
		switch {
		case err != nil:
			return s.refusal(reached)
		case verb == "ready":
			return nil
		case verb == "locked":
			return d.lockedOut(s.host, rest)
		case verb == "busy" && reached != verb:
			timer.Reset(busyTime)
			if d.Waiting != nil {
				d.Waiting(s.host)
			}
		}
		reached = verb
	}
}

// runMark returns the text that identifies this run in the lock file. It is followed there by the address under which
// the session was opened.
func (d Dialer) runMark() string { return ", in run " + cmp.Or(d.Run, "-") + " at " }

// lockedOut returns the error for a host that is already locked. holder is the line that the lock's holder has written.
func (d Dialer) lockedOut(host, holder string) error {
	if _, rest, own := strings.Cut(holder, d.runMark()); own && d.Run != "" {
		other, _, _ := strings.Cut(rest, ",")
		return fmt.Errorf("%s and %s are %w", host, other, ErrSameMachine)
	}
	return fmt.Errorf("%s: %w%s; let it finish. If its connection broke, the lock is free after a minute", host, ErrLocked,
		quote(holder))
}

// refusal returns the error for a session that ended while it was being opened. reached is the verb of the host's last
// response, which shows how far the login got.
func (s *Session) refusal(reached string) error {
	complaint := s.lastWords()
	switch {
	case reached == "" || s.ssh.ProcessState.ExitCode() == 255: // ssh exits with 255 for its own errors
		return fmt.Errorf("%s: %w%s; %s", s.host, ErrUnreachable, quote(complaint), loginRemedy(s.host, complaint))
	case reached == "login":
		return fmt.Errorf("%s: %w%s; let this user run `sudo -n bash` without a password or a terminal, "+
			"or set `User root` for this host in ~/.ssh/config", s.host, ErrSudo, quote(complaint))
	case reached == "busy":
		return fmt.Errorf("%s: %w, whose last command still runs; find it there with `pgrep -af troupe-apply`",
			s.host, ErrLocked)
	default:
		return fmt.Errorf("%s: %w%s; the host needs flock, and a /run that root can write", s.host, ErrLost,
			quote(complaint))
	}
}

// administrator returns the local user and machine, which identify the holder of a lock.
func administrator() string {
	machine, err := os.Hostname()
	if err == nil {
		machine = " on " + machine
	}
	return cmp.Or(os.Getenv("USER"), "user "+strconv.Itoa(os.Getuid())) + machine
}
