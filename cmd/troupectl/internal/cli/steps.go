package cli

import (
	"fmt"
	"io"
)

// Step is one thing that an operator has to do.
type Step struct {
	Text string `json:"text"`
	// Command is a shell command line, whose words are already quoted with the package shellword.
	Command string `json:"command,omitempty"`
}

// PrintSteps writes a numbered list, with each command on a line of its own.
func PrintSteps(w io.Writer, indent string, steps []Step) {
	for i, step := range steps {
		fmt.Fprintf(w, "%sStep %d. %s\n", indent, i+1, Text(step.Text))
		if step.Command != "" {
			fmt.Fprintf(w, "%s    %s\n", indent, Lines(step.Command))
		}
	}
}
