package webui

import (
	"net/url"
	"strconv"
	"strings"
)

// query holds the URL parameters that select a view.
type query struct {
	Guest string // Guest selects the view of one guest.
	Host  string // Host selects the view of one host.
	Tab   string // Tab is "hosts", "events", "report" or "placement". Any other value selects the overview.

	Search string // Search lists only the guests or events that contain this text.
	Page   int    // Page is the number of a page in the list of guests or events, counted from 0.
	Only   string // Only lists only guests that match this filter. See summary.Filters.
	Sort   string // Sort is the column by which the guests are sorted. A leading minus sign reverses the order.
	Kind   string // Kind lists only events of this kind. See eventKinds.
	Since  string // Since lists only events that are younger than this. See eventAges, and reportRanges for the report.
	// Incident lists only the events of the incident with this ID.
	Incident string

	Lose string // Lose is the fault domain whose loss is simulated, such as rack=r1.
	Job  string // Job is the ID of the job whose dialog is open.
}

// texts returns the text fields of the query by their names in a URL.
func (q *query) texts() map[string]*string {
	return map[string]*string{
		"guest": &q.Guest, "host": &q.Host, "tab": &q.Tab, "q": &q.Search, "only": &q.Only, "sort": &q.Sort,
		"kind": &q.Kind, "since": &q.Since, "incident": &q.Incident, "lose": &q.Lose, "job": &q.Job,
	}
}

func queryOf(v url.Values) (q query) {
	for name, field := range q.texts() {
		*field = v.Get(name)
	}
	page, _ := strconv.Atoi(v.Get("page")) // An invalid number selects the first page.
	q.Page = max(1, page) - 1
	return q
}

// View returns the name of the selected view, which is "guest", "host", "overview" or the value of Tab.
func (q query) View() string {
	switch {
	case q.Guest != "":
		return "guest"
	case q.Host != "":
		return "host"
	case q.Tab == "hosts", q.Tab == "events", q.Tab == "report", q.Tab == "placement":
		return q.Tab
	}
	return "overview"
}

// WithJob returns the query string of the same view, including its question mark. The dialog of the job with the given ID is
// open, or no dialog if the ID is empty.
func (q query) WithJob(id string) string {
	q.Job = id
	values := map[string]string{}
	for name, field := range q.texts() {
		values[name] = *field
	}
	if q.Page > 0 {
		values["page"] = strconv.Itoa(q.Page + 1)
	}
	return strings.TrimSuffix("?"+encode(values), "?")
}

// SortedBy returns the URL of the first page of the same guests in another order.
func (q query) SortedBy(sort string) string {
	q.Sort = sort
	return q.at(0)
}

// at returns the URL of another page of the same list.
func (q query) at(page int) string {
	q.Page = page
	return "./" + q.WithJob("")
}

// list is one page of the guests or events that a query selects.
type list[T any] struct {
	Rows           []T
	From, To, All  int    // The rows are numbers From to To, counted from 1, out of All selected ones.
	Previous, Next string // These are the URLs of the adjacent pages, or empty if there is no such page.
}

// pageOf returns the rows that a query selects by their page number, or the last rows if the number is too high.
func pageOf[T any](all []T, q query, size int) list[T] {
	page := min(q.Page, max(0, len(all)-1)/size)
	l := list[T]{From: page*size + 1, To: min(len(all), (page+1)*size), All: len(all)}
	l.Rows = all[l.From-1 : l.To]
	if page > 0 {
		l.Previous = q.at(page - 1)
	}
	if l.To < l.All {
		l.Next = q.at(page + 1)
	}
	return l
}

// finds reports whether one of the texts contains the search text, in any case.
func (q query) finds(texts ...string) bool {
	search := strings.ToLower(strings.TrimSpace(q.Search))
	for _, text := range texts {
		if strings.Contains(strings.ToLower(text), search) {
			return true
		}
	}
	return false
}
