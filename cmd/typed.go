package cmd

import (
	"errors"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"mailquorum/internal/typed"
)

// readNames brings the domains and providers on a command line into the form that the monitor knows, so that no command
// has to. It finds them by the names of the flags, and by the placeholders of the usage line. It changes args in place.
func readNames(cmd *cobra.Command, args []string) {
	cmd.Flags().Visit(func(f *pflag.Flag) {
		if f.Name != "domain" && f.Name != "gateway" && !strings.HasSuffix(f.Name, "provider") {
			return
		}

		if list, isList := f.Value.(pflag.SliceValue); isList {
			names := list.GetSlice()
			for i := range names {
				names[i] = typed.Name(names[i])
			}
			_ = list.Replace(names) // a list of texts takes any
		} else {
			_ = f.Value.Set(typed.Name(f.Value.String())) // and so does a text
		}
	})

	placeholders := strings.Fields(strings.ReplaceAll(cmd.Use, " | ", "|"))[1:]
	for i := 0; i < len(args) && len(placeholders) > 0; i++ {
		placeholder := strings.TrimPrefix(placeholders[min(i, len(placeholders)-1)], "[")
		if strings.HasPrefix(placeholder, "DOMAIN") || placeholder == "PROVIDER" {
			args[i] = typed.Name(args[i])
		}
	}
}

// durationValue is a flag with a duration above zero.
type durationValue struct{ *time.Duration }

func (durationValue) Type() string { return "duration" }

func (v durationValue) Set(s string) (err error) {
	if *v.Duration, err = typed.Duration(s); err == nil && *v.Duration <= 0 {
		return errors.New("expected a duration above 0, such as 90s or 5m")
	}
	return err
}

// durationFlag adds a flag for a positive duration. A value of 0 means that it has no default.
func durationFlag(cmd *cobra.Command, d *time.Duration, name string, value time.Duration, usage string) {
	*d = value
	cmd.Flags().Var(durationValue{d}, name, usage)
	if value == 0 {
		cmd.Flag(name).DefValue = "" // keeps "(default 0s)" out of the help
	}
}

// choiceValue is a flag with one of some words.
type choiceValue struct {
	chosen  *string
	choices []string
}

func (choiceValue) Type() string     { return "string" }
func (v choiceValue) String() string { return *v.chosen }

func (v choiceValue) Set(s string) error {
	choice, ok := typed.Keyword(s, v.choices...)
	if !ok {
		return errors.New("expected one of " + strings.Join(v.choices, ", "))
	}
	*v.chosen = choice
	return nil
}

// outputFlag adds -o and --output, which take one of the choices. The first is the default.
func outputFlag(cmd *cobra.Command, s *string, choices ...string) {
	*s = choices[0]
	cmd.Flags().VarP(choiceValue{s, choices}, "output", "o", "one of "+strings.Join(choices, ", "))
}

// formatFlag is outputFlag for a report, which also takes -f and --format.
func formatFlag(cmd *cobra.Command, s *string, choices ...string) {
	outputFlag(cmd, s, choices...)
	cmd.Flags().VarP(cmd.Flag("output").Value, "format", "f", "the same as --output")
}
