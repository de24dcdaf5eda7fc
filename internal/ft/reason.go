package ft

import (
	"fmt"
	"slices"
	"strings"
)

// ReasonLevel is the severity of a kind of reason.
type ReasonLevel string

// The levels of reasons.
const (
	LevelNote     ReasonLevel = "note"    // It explains a wait or an event, and needs no operator.
	LevelRefusal  ReasonLevel = "refusal" // It says why a request or a step is refused.
	LevelWarning  ReasonLevel = "warning"
	LevelCritical ReasonLevel = "critical"
)

// ReasonKind is an entry of the catalogue in package reasons. Its Text and its Remedy are templates: see template.go.
type ReasonKind struct {
	Code   string // Code is published, so it must not change.
	Level  ReasonLevel
	Text   string
	Remedy string // Remedy says what an operator can do. It may be empty.
	// OfReplica replaces Text where the replica on {host} has just been named. It is empty unless that replica is the subject of Text.
	OfReplica string
}

// Parameters returns the names of the placeholders, in the order in which they first appear in the text and then in the remedy.
func (k *ReasonKind) Parameters() []string { return placeholdersOf(k.Text + k.Remedy) }

// With returns a reason of this kind. It takes one argument for each of the Parameters, which must not be modified afterwards.
// An argument may itself be a Reason.
func (k *ReasonKind) With(args ...any) Reason { return Reason{k, args} }

// Reason says why a guest is degraded, waits or is refused. The zero value means that there is no reason.
type Reason struct {
	kind *ReasonKind
	args []any
}

// IsZero reports whether there is no reason.
func (r Reason) IsZero() bool { return r.kind == nil }

// IsOf reports whether the reason itself is of a kind.
func (r Reason) IsOf(kind *ReasonKind) bool { return r.kind == kind }

// Has reports whether the reason, or a reason among its arguments, is of a kind.
func (r Reason) Has(kind *ReasonKind) bool {
	return slices.ContainsFunc(r.kinds(), func(k *ReasonKind) bool { return k.Code == kind.Code })
}

// ArgumentsOf returns the arguments of the reason if it is of a kind, and otherwise nil.
func (r Reason) ArgumentsOf(kind *ReasonKind) []any {
	if !r.IsOf(kind) {
		return nil
	}
	return slices.Clone(r.args)
}

// Equal reports whether two reasons have the same text.
func (r Reason) Equal(other Reason) bool { return r.String() == other.String() }

// Codes returns the code of the reason, followed by those of the reasons among its arguments.
func (r Reason) Codes() (codes []string) {
	for _, kind := range r.kinds() {
		if kind.Code != "" && !slices.Contains(codes, kind.Code) {
			codes = append(codes, kind.Code)
		}
	}
	return codes
}

func (r Reason) kinds() []*ReasonKind {
	if r.IsZero() {
		return nil
	}
	kinds := []*ReasonKind{r.kind}
	for _, arg := range r.args {
		if err, isError := arg.(error); isError {
			kinds = append(kinds, ReasonOf(err).kinds()...)
		}
	}
	return kinds
}

// String returns the text, or an empty string if there is no reason.
func (r Reason) String() string {
	if r.IsZero() {
		return ""
	}
	return render(r.kind.Text, r.values())
}

// FirstClause returns the text up to the first semicolon of a template. What follows there gives details, or says what happens next.
func (r Reason) FirstClause() string {
	clause, _ := r.firstClause()
	return clause
}

func (r Reason) firstClause() (clause string, hasEnded bool) {
	if r.IsZero() {
		return "", false
	}
	template, _, hasEnded := strings.Cut(r.kind.Text, ";")
	for template != "" {
		before, markup, after := cutMarkup(template)
		part, isLast := render(markup, r.values()), false
		if inner, isReason := r.argument(strings.Trim(markup, "{}")).(Reason); isReason {
			part, isLast = inner.firstClause()
		}
		clause += before + part
		if isLast {
			return clause, true
		}
		template = after
	}
	return clause, hasEnded
}

// OfReplicaOn returns the text for a place where the replica on a host has just been named, such as "it is outdated".
func (r Reason) OfReplicaOn(host HostID) string {
	if r.IsZero() {
		return ""
	}
	template := r.kind.Text
	if r.kind.OfReplica != "" && r.argument("host") == host {
		template = r.kind.OfReplica
	}
	return render(template, func(name string) string {
		if inner, isReason := r.argument(name).(Reason); isReason {
			return inner.OfReplicaOn(host)
		}
		return r.values()(name)
	})
}

// Error returns the text, so that a check can return a reason as its error.
func (r Reason) Error() string { return r.String() }

// Remedy returns what an operator can do, or an empty string.
func (r Reason) Remedy() string {
	if r.IsZero() {
		return ""
	}
	return render(r.kind.Remedy, r.values())
}

// Commands returns the command lines that the text and the remedy suggest.
func (r Reason) Commands() (lines []string) {
	if r.IsZero() {
		return nil
	}
	for _, command := range commandsOf(r.kind.Text + r.kind.Remedy) {
		lines = append(lines, renderCommand(command, r.values()))
	}
	return lines
}

// argument returns the argument for a placeholder, or nil.
func (r Reason) argument(name string) any {
	if i := slices.Index(r.kind.Parameters(), name); i >= 0 && i < len(r.args) {
		return r.args[i]
	}
	return nil
}

// values returns a function that gives the text of an argument.
func (r Reason) values() func(name string) string {
	names := r.kind.Parameters()
	return func(name string) string {
		if i := slices.Index(names, name); i < len(r.args) {
			return fmt.Sprint(r.args[i])
		}
		return "?" // A test of package reasons counts the arguments of each call.
	}
}

// Fault returns the reason as the error of a request.
func (r Reason) Fault(code FaultCode) *Fault {
	return &Fault{Code: code, Text: r.String(), Hint: r.Remedy(), ReasonCodes: r.Codes()}
}

// verbatim is the kind of a text from elsewhere. It has no code.
var verbatim = &ReasonKind{Level: LevelNote, Text: "{text}"}

// Verbatim returns a reason for a text that was written elsewhere, such as an error of libvirt or a sentence in a host's report.
// It returns no reason for an empty text.
func Verbatim(text string) Reason {
	if text == "" {
		return Reason{}
	}
	return verbatim.With(text)
}

// Reported returns a reason for a sentence in a host's report. code is that of a reason in the sentence, and may be empty.
func Reported(code, text string) Reason {
	if code == "" || text == "" {
		return Verbatim(text)
	}
	return (&ReasonKind{Code: code, Level: verbatim.Level, Text: verbatim.Text}).With(text)
}

// ReasonOf returns an error as a reason. It returns no reason for nil.
func ReasonOf(err error) Reason {
	if err == nil {
		return Reason{}
	}
	if r, isReason := err.(Reason); isReason { //nolint:errorlint // A wrapping error has a text of its own.
		return r
	}
	return Verbatim(err.Error())
}

// FirstReason returns the first of its arguments that is a reason, if there is one.
func FirstReason(all ...Reason) Reason {
	if i := slices.IndexFunc(all, func(r Reason) bool { return !r.IsZero() }); i >= 0 {
		return all[i]
	}
	return Reason{}
}

// JoinReasons returns one reason with the texts of several, such as "a; b". It leaves out zero values.
func JoinReasons(separator string, all ...Reason) Reason {
	var placeholders []string
	var args []any
	for _, r := range all {
		if !r.IsZero() {
			placeholders = append(placeholders, fmt.Sprintf("{r%d}", len(args)))
			args = append(args, r)
		}
	}
	if len(args) < 2 {
		return FirstReason(all...)
	}
	return (&ReasonKind{Level: LevelNote, Text: strings.Join(placeholders, separator)}).With(args...)
}
