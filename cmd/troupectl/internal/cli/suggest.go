package cli

import (
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"troupe/cmd/internal/shellword"
)

// A command that a message suggests must reach the same cluster or backup as the one that has printed it. Otherwise
// "troupectl member remove" would go to whatever listens on the default endpoint.
var (
	// connectionFlags leave out the password and the token. Env has already cut any password from --user.
	connectionFlags = []string{
		"endpoints", "discovery-srv", "discovery-srv-name", "insecure-discovery", "cacert", "cert", "key",
		"insecure-skip-tls-verify", "insecure-transport", "user",
	}
	backupFlags = []string{"url", "credentials-file", "identity-file"}

	suggestion = regexp.MustCompile("`troupectl [^`\n]+`" + `|"troupectl [^"\n]+"`)
	// offline matches the commands that connect to no cluster.
	offline = regexp.MustCompile(`^troupectl (data|snapshot (restore|status|verify)|` +
		`backup (list|verify|log|export|restore|transfer|keygen))`)
)

// FlagWords returns a flag with its value, quoted for a shell.
func FlagWords(f *pflag.Flag) (words []string) {
	values := []string{f.Value.String()}
	if f.NoOptDefVal != "" && f.NoOptDefVal == values[0] {
		return []string{"--" + f.Name}
	}
	if list, ok := f.Value.(pflag.SliceValue); ok {
		values = list.GetSlice()
	}
	for _, value := range values {
		words = append(words, "--"+f.Name+"="+shellword.Quote(value))
	}
	return words
}

// Connects reports whether another shell needs a flag to connect as this command does. A variable may have set it.
func (e *Env) Connects(f *pflag.Flag) bool {
	switch {
	case !slices.Contains(connectionFlags, f.Name):
		return false
	case f.Changed:
		return true
	case f.Name == "endpoints" && e.srvDomain != "": // they were discovered
		return false
	case f.Name == "user" && os.Getenv("ETCDCTL_USER") != e.user: // the flag would hide the variable's password
		return false
	}
	return f.Value.String() != f.DefValue
}

// CommandLine returns a troupectl command for the same cluster. The arguments must be quoted.
func (e *Env) CommandLine(arguments string) string {
	words := []string{"troupectl", arguments}
	e.flags.VisitAll(func(f *pflag.Flag) {
		if e.Connects(f) {
			words = append(words, FlagWords(f)...)
		}
	})
	return strings.Join(words, " ")
}

// CompleteSuggestions adds to each quoted troupectl command in a message the flags with which the running command has
// named its cluster or its backup. Variables need no repeating.
func CompleteSuggestions(running *cobra.Command, message string) string {
	return suggestion.ReplaceAllStringFunc(message, func(quoted string) string {
		quote := quoted[:1]
		command := quoted[1 : len(quoted)-1]
		suggested, _, err := running.Root().Find(strings.Fields(command)[1:])
		if err != nil || strings.HasSuffix(command, "--help") {
			return quoted
		}
		names := backupFlags
		if !offline.MatchString(command) {
			names = slices.Concat(connectionFlags, backupFlags)
		}
		// Flags go last, unless -- ends them.
		head := command
		if strings.Contains(command, " -- ") {
			head = suggested.CommandPath()
		}
		words := []string{head}
		for _, name := range names {
			f := running.Flag(name)
			if f != nil && f.Changed && suggested.Flag(name) != nil && !hasFlag(command, name) {
				words = append(words, FlagWords(f)...)
			}
		}
		return quote + strings.Join(words, " ") + strings.TrimPrefix(command, head) + quote
	})
}

func hasFlag(command, name string) bool {
	return strings.Contains(command+" ", " --"+name+" ") || strings.Contains(command, " --"+name+"=")
}
