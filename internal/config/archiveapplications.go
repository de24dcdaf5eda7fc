package config

import (
	"fmt"
	"slices"

	"ftagent/internal/ft"
)

// applicationTable is the name of the [[application]] tables in an archive's settings.
const applicationTable = "application"

// Application is a set of guests whose scheduled restore points are taken at one instant.
type Application struct {
	Name   string
	Guests ft.GuestPatterns
}

func (app *Application) keys() []key {
	return []key{
		{"name", "the name of the application", str(&app.Name, "name", ft.CheckName)},
		{"guests", "the names of its guests, or patterns", stringList((*[]string)(&app.Guests), "list of guests", ft.CheckPattern)},
	}
}

// ApplicationOf returns the name of the first application that includes a guest, or an empty string.
func (a Archive) ApplicationOf(guest string) string {
	if i := slices.IndexFunc(a.Applications, func(app Application) bool { return app.Guests.Matches(guest) }); i >= 0 {
		return a.Applications[i].Name
	}
	return ""
}

// takeApplications decodes the [[application]] tables, and deletes them from given.
func (a *Archive) takeApplications(given map[string]any, file string) (errs []error) {
	tables, areTables := given[applicationTable].([]map[string]any)
	if given[applicationTable] != nil && !areTables {
		errs = append(errs, fmt.Errorf("%s: start each application with the line [[%s]]", file, applicationTable))
	}
	delete(given, applicationTable)
	for i, table := range tables {
		var app Application
		where := fmt.Sprintf("[[%s]] %d of %s", applicationTable, i+1, file)
		if mistakes := setKeys(app.keys(), table, where); len(mistakes) > 0 {
			errs = append(errs, mistakes...)
		} else if err := a.checkApplication(app); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", where, err))
		} else {
			a.Applications = append(a.Applications, app)
		}
	}
	return errs
}

// checkApplication returns an error if an application is incomplete, or conflicts with an earlier one.
func (a Archive) checkApplication(app Application) error {
	if app.Name == "" || len(app.Guests) == 0 {
		return fmt.Errorf(`it needs two lines like name = %q and guests = [%q, %q]`, "shop", "db", "web-*")
	}
	for _, earlier := range a.Applications {
		if earlier.Name == app.Name {
			return fmt.Errorf("an earlier application is also named %s", app.Name)
		}
		for _, entry := range app.Guests {
			if slices.ContainsFunc(earlier.Guests, func(pattern string) bool { return ft.CoversPattern(pattern, entry) }) {
				return fmt.Errorf("%q already belongs to the application %s, and a guest can have only one", entry, earlier.Name)
			}
		}
	}
	return nil
}
