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

// Error messages often suggest another troupectl command. That command must reach the same cluster or backup as the
// command that printed the message, so the flags below are added to it. Otherwise a suggested "troupectl member remove"
// would go to whatever listens on the default endpoint.
var (
	// connectionFlags omits --password and --auth-jwt-token, so that no secret is printed. Env has already removed any
	// password from the value of --user.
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

// Connects reports whether the global flag f must be included in a printed command, so that the command connects as
// this one does when it is run in another shell. That includes a flag whose value came from an ETCDCTL_* variable. It
// is false for the password and the token, which must not be printed.
func (e *Env) Connects(f *pflag.Flag) bool {
	switch {
	case !slices.Contains(connectionFlags, f.Name):
		return false
	case f.Changed:
		return true
	case f.Name == "endpoints" && e.srvDomain != "": // the endpoints came from SRV records
		return false
	case f.Name == "user" && os.Getenv("ETCDCTL_USER") != e.user: // --user would hide ETCDCTL_USER's password
		return false
	}
	return f.Value.String() != f.DefValue
}

// CommandLine returns a troupectl command line with the given arguments, and with the flags that connect to the same
// cluster. The caller must already have quoted the arguments for a shell.
func (e *Env) CommandLine(arguments string) string {
	words := []string{"troupectl", arguments}
	e.flags.VisitAll(func(f *pflag.Flag) {
		if e.Connects(f) {
			words = append(words, FlagWords(f)...)
		}
	})
	return strings.Join(words, " ")
}

// CompleteSuggestions finds each quoted troupectl command in message, and adds the connection and backup flags from the
// running command's own command line. A command gets only the flags that it accepts and lacks, and no connection flags
// if it works offline. CompleteSuggestions does not add values from environment variables, because those still apply in
// the user's shell.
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
		// Append the flags, unless the command contains " -- ". In that case, insert them after the subcommand's name.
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
