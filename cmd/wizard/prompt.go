package wizard

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"golang.org/x/term"

	"mailquorum/daemon"
	"mailquorum/internal/config"
	"mailquorum/internal/secret"
)

// readAnswer asks a question on the terminal. It returns the suggestion after an empty answer, and at once
// if standard input is not a terminal. It fails after Ctrl-C or Ctrl-D.
func readAnswer(cmd *Console, question, suggestion string, hidden bool) (string, error) {
	if !isInteractive(cmd) {
		return suggestion, nil
	}

	in := cmd.InOrStdin().(*os.File)
	before, err := term.MakeRaw(int(in.Fd()))
	if err != nil {
		return "", err
	}
	defer term.Restore(int(in.Fd()), before)

	if suggestion != "" {
		question += " [" + suggestion + "]"
	}
	terminal := struct {
		io.Reader
		io.Writer
	}{byteReader{in}, cmd.ErrOrStderr()}
	t := term.NewTerminal(terminal, question+": ")
	if width, height, err := term.GetSize(int(in.Fd())); err == nil && width > 0 {
		_ = t.SetSize(width, height)
	}

	var answer string
	if hidden {
		answer, err = t.ReadPassword(question + ": ")
	} else {
		answer, err = t.ReadLine()
		answer = strings.TrimSpace(answer)
	}
	if err != nil {
		cmd.PrintErr("\r\n")
		return "", ErrCancelled
	}
	return cmp.Or(answer, suggestion), nil
}

// choose asks for one of the choices, or its first letters. The first is the suggestion.
func choose(cmd *Console, question string, choices ...string) (string, error) {
	for {
		answer, err := readAnswer(cmd, question+" ("+strings.Join(choices, ", ")+")", choices[0], false)
		if err != nil {
			return "", ErrCancelled
		}

		for _, choice := range choices {
			if strings.HasPrefix(choice, strings.ToLower(answer)) {
				return choice, nil
			}
		}
		cmd.PrintErrf("  expected one of %s\n", strings.Join(choices, ", "))
	}
}

// byteReader reads one byte at a time, so that a question leaves the next answer unread.
type byteReader struct{ io.Reader }

func (r byteReader) Read(p []byte) (int, error) { return r.Reader.Read(p[:min(len(p), 1)]) }

// isInteractive reports whether a person can answer questions.
func isInteractive(cmd *Console) bool {
	in, ok := cmd.InOrStdin().(*os.File)
	return ok && daemon.IsTerminal(in)
}

// ErrCancelled is the error of a question after Ctrl-C or Ctrl-D.
var ErrCancelled = errors.New("cancelled: nothing was written")

// backAnswer takes a person back to the first question of the present step.
const backAnswer = "back"

// errBack is the error of a question after backAnswer.
var errBack = errors.New("back to the first question")

// question asks for the value of a flag that was left out.
type question struct {
	flag, text string
	suggestion string
	isOptional bool
	check      func(answer string) error // may be nil
}

// ask returns the flag's value if it is set, and else asks until the answer passes the check. Without a
// terminal it takes the suggestion.
func (q question) ask(cmd *Console, value string) (answer string, err error) {
	for answer = value; ; answer = "" {
		if answer == "" {
			answer, err = readAnswer(cmd, q.text, q.suggestion, false)
			if err != nil {
				return "", err
			}
			if strings.EqualFold(answer, backAnswer) {
				return q.suggestion, errBack
			}
		}

		switch {
		case answer == "" && q.isOptional:
			return "", nil
		case answer == "":
			err = fmt.Errorf("an answer is needed: %s", q.text)
		case q.check != nil:
			err = q.check(answer)
		}
		if err == nil {
			return answer, nil
		}

		if value != "" || !isInteractive(cmd) {
			return "", usageErrorf("%s: %w", q.flag, err)
		}
		printRefusal(cmd, err)
	}
}

// askChoice is ask for one of the choices, or its first letters.
func (q question) askChoice(cmd *Console, value string, choices ...string) (chosen string, err error) {
	q.check = func(answer string) error {
		i := slices.IndexFunc(choices, func(c string) bool { return strings.HasPrefix(c, strings.ToLower(answer)) })
		if i < 0 {
			return fmt.Errorf("expected one of %s", strings.Join(choices, ", "))
		}
		chosen = choices[i]
		return nil
	}

	_, err = q.ask(cmd, value)
	return chosen, err
}

// printRefusal says why an answer is not taken. The mistake may be in an earlier one.
func printRefusal(cmd *Console, err error) {
	cmd.PrintErrf("  %v\n  To change an earlier answer, type %s.\n", err, backAnswer)
}

// askSecret is ask for a secret. The flag's value is a reference: see ReadSecretFlag.
func (q question) askSecret(cmd *Console, ref string) (secret.Secret, error) {
	for {
		s, err := q.readSecret(cmd, ref)
		switch {
		case err != nil:
		case s.Empty() && !q.isOptional && isInteractive(cmd):
			err = errors.New("an answer is needed")
		case s.Empty() && !q.isOptional:
			err = errors.New("a secret is needed: type it at a terminal, or give file:PATH or env:NAME")
		case !s.Empty() && q.check != nil:
			err = q.check(s.RevealValue())
		}

		switch {
		case err == nil, errors.Is(err, ErrCancelled), errors.Is(err, errBack):
			return s, err
		case ref != "" || !isInteractive(cmd):
			return s, usageErrorf("%s: %w", q.flag, err)
		}
		printRefusal(cmd, err)
	}
}

func (q question) readSecret(cmd *Console, ref string) (secret.Secret, error) {
	if ref != "" {
		return ReadSecretFlag(ref)
	}
	answer, err := readAnswer(cmd, q.text, "", true)
	if answer == backAnswer {
		return secret.Secret{}, errBack
	}
	return secret.New(answer), err
}

// ReadSecretFlag reads the secret that a flag names as file:PATH or env:NAME. No error shows the flag's
// value, which may be the secret itself.
func ReadSecretFlag(ref string) (secret.Secret, error) {
	kind, name, _ := strings.Cut(ref, ":")
	switch {
	case kind == "env" && os.Getenv(name) == "":
		return secret.Secret{}, fmt.Errorf("the environment variable %s is not set", name)
	case kind == "env":
		return config.CleanSecret(secret.New(os.Getenv(name)), true)
	case kind == "file":
		content, err := config.ReadFile(name)
		if err != nil {
			return secret.Secret{}, err
		}
		return config.CleanSecret(secret.New(string(content)), true)
	}
	return secret.Secret{},
		errors.New("expected file:PATH or env:NAME. If you wrote the secret itself here, change that secret")
}
