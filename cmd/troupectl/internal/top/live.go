package top

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/term"

	"troupe/actors"
	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/memberlist"
)

const (
	// redrawInterval is the time between redraws, and so also the longest delay before a resize is noticed.
	redrawInterval = 100 * time.Millisecond
	// listInterval is the time between reads of the member list. It is long because, with a password, each read needs a
	// login.
	listInterval = 30 * time.Second
	// overdue is how long a member's old data stays on the screen after its next update was due.
	overdue = 3 * time.Second
)

// live redraws the screen until the user quits. At most one request to each member is in flight, and a slow member does
// not delay the others.
func (v *viewer) live(ctx context.Context, out *os.File, f frame, known []memberlist.Member) error {
	ctx, quit := signal.NotifyContext(ctx, syscall.SIGHUP, syscall.SIGQUIT)
	defer quit()
	keys := make(chan string)
	// Read keys only from a terminal. With any other input, only a signal ends the program.
	if in, ok := v.env.In.(*os.File); ok && cli.IsTerminal(in) {
		fd := int(in.Fd())
		before, err := term.MakeRaw(fd)
		if err != nil {
			return err
		}
		defer func() { _ = term.Restore(fd, before) }()
		go func() {
			defer quit()
			readKeys(ctx, in, keys)
		}()
	}
	fmt.Fprint(out, enterScreen) // if the terminal is broken, draw reports the error
	defer fmt.Fprint(out, leaveScreen)
	s := screen{out: out}
	results, lists, inFlight := make(chan member), make(chan []memberlist.Member), map[string]bool{}
	go v.refreshMembers(ctx, known, lists)
	for redraw := time.Tick(redrawInterval); ; {
		select {
		case <-ctx.Done():
			return nil
		case key := <-keys:
			f.press(key)
		case members := <-lists:
			f.Warning = ""
			f.setMembers(members)
		case m := <-results:
			delete(inFlight, m.key())
			if i := f.index(m); i >= 0 {
				f.Members[i] = m
			}
		case now := <-redraw:
			for i, m := range f.Members {
				switch age := now.Sub(m.fetched); {
				case !inFlight[m.key()] && age >= v.interval:
					inFlight[m.key()] = true
					go func() { send(ctx, results, v.fetch(ctx, m)) }()
				case m.State == stateUp && age > v.interval+overdue:
					f.Members[i] = m.blank(stateUnreachable, "no answer since "+m.fetched.Format(time.TimeOnly))
				}
			}
			f.rank()
			title := fmt.Sprintf("troupectl top  %s  %s", now.Format(time.TimeOnly), f.legend())
			if err := s.draw(title, &f); err != nil {
				return err
			}
		}
	}
}

// refreshMembers periodically sends the current member list to lists. If --endpoints fail, for example because those
// members have left the cluster, it asks the other known members.
func (v *viewer) refreshMembers(ctx context.Context, known []memberlist.Member, lists chan<- []memberlist.Member) {
	for actors.Pause(ctx, listInterval) == nil {
		members, err := memberlist.Find(ctx, v.env, v.env.Endpoints())
		for i := 0; err != nil && i < len(known); i++ {
			members, err = memberlist.Find(ctx, v.env, known[i].Endpoints)
		}
		if err == nil {
			for _, m := range known {
				m.KeepGiven(members)
			}
			known = members
			send(ctx, lists, members)
		}
	}
}

func send[T string | member | []memberlist.Member](ctx context.Context, to chan<- T, value T) {
	select {
	case to <- value:
	case <-ctx.Done():
	}
}
