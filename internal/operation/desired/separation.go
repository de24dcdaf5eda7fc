package desired

import "ftagent/internal/ft"

// separationOf returns the separation that is in effect with the given settings. Labels override a level, and the level host is never
// wider than the policy's.
func separationOf(s ft.PairSettings) (ft.Level, ft.SeparateBy) {
	if len(s.SeparateBy) > 0 || s.Separation == ft.LevelHost {
		return ft.LevelUnset, s.SeparateBy
	}
	return s.Separation, nil
}

func levelText(level ft.Level) string {
	if level == ft.LevelUnset {
		return bySetting
	}
	return level.String()
}

// compare changes the separation of settings to the desired one, and records the differences in change. It reports whether there
// are any. As with the flags, a level replaces the labels, and labels replace the level.
func (s Separation) compare(change *Change, settings *ft.PairSettings) (differs bool) {
	level, labels := separationOf(*settings)
	settings.Separation, settings.SeparateBy = s.Level.Or(level), s.By.Or(labels)
	if s.Level.Value != ft.LevelUnset || len(settings.SeparateBy) == 0 {
		settings.SeparateBy = nil
	} else {
		settings.Separation = ft.LevelUnset
	}
	levelDiffers := change.compareOption("separation", levelText(level), levelText(settings.Separation))
	labelsDiffer := change.compareOption("separate_by", labels, settings.SeparateBy)
	return levelDiffers || labelsDiffer
}
