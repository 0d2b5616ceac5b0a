//go:build libraries

package conformance

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// process is a client program or a proxy. Its output goes to files, of which a failed test prints the ends.
type process struct {
	t      *testing.T
	name   string
	cmd    *exec.Cmd
	input  io.Closer
	output string
	exited chan struct{}
}

// spawnProcess starts a command, and kills it when the test ends.
func spawnProcess(t *testing.T, name string, cmd *exec.Cmd) *process {
	t.Helper()
	dir := t.TempDir()
	stdout, stderr := must(os.Create(filepath.Join(dir, "stdout")))(t), must(os.Create(filepath.Join(dir, "stderr")))(t)
	defer stdout.Close()
	defer stderr.Close()
	cmd.Stdout, cmd.Stderr = stdout, stderr
	p := &process{t, name, cmd, must(cmd.StdinPipe())(t), stdout.Name(), make(chan struct{})}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		_ = cmd.Wait()
		close(p.exited)
	}()
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		<-p.exited
		for _, path := range []string{stdout.Name(), stderr.Name()} {
			if text := must(os.ReadFile(path))(t); t.Failed() && len(text) > 0 {
				t.Logf("the end of the %s of %s:\n%s", filepath.Base(path), name, text[max(0, len(text)-1000):])
			}
		}
	})
	return p
}

// lines returns the rest of each complete line that starts with a word.
func (p *process) lines(word string) []string {
	var found []string
	for line := range strings.Lines(string(must(os.ReadFile(p.output))(p.t))) {
		line, complete := strings.CutSuffix(line, "\n")
		if first, rest, _ := strings.Cut(line, " "); complete && first == word {
			found = append(found, rest)
		}
	}
	return found
}

// await waits until a condition holds. It fails if the process exits first.
func (p *process) await(what string, holds func() bool) {
	p.t.Helper()
	deadline := time.After(patience)
	for !holds() {
		select {
		case <-p.exited:
			if !holds() {
				p.t.Fatalf("%s ended with %v; expected %s", p.name, p.cmd.ProcessState, what)
			}
		case <-deadline:
			p.t.Fatalf("%s timed out; expected %s", p.name, what)
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// first waits for the first line that starts with a word, and returns its rest.
func (p *process) first(word string) string {
	p.t.Helper()
	p.await("the line "+word, func() bool { return len(p.lines(word)) > 0 })
	return p.lines(word)[0]
}

// expect returns a function that waits for a line that starts with a word, and that has not been printed yet.
func (p *process) expect(word string) func() {
	before := len(p.lines(word))
	return func() { p.await("another line "+word, func() bool { return len(p.lines(word)) > before }) }
}

// finish closes the standard input, and waits for a successful exit.
func (p *process) finish() {
	p.t.Helper()
	_ = p.input.Close()
	p.await("exit status 0", func() bool {
		select {
		case <-p.exited:
			return p.cmd.ProcessState.Success()
		default:
			return false
		}
	})
}
