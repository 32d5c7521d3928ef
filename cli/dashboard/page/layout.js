// Computes the positions and headings of the board's columns for a given width.
import { stripPrefix, sum } from './text.js';

// The first three are the widths of the fixed columns: service names, network lines, and tasks without a node.
const LABEL_PX = 300, NETWORKS_PX = 60, UNPLACED_PX = 36, CHARACTER_WIDTH_PX = 7, ROOMY_COLUMN_PX = 72;

export const narrowScreen = matchMedia('(max-width: 760px)');

/**
 * Groups the columns into sections, and gives each column a "place": its label and its CSS grid track. For example,
 * node fra-b-07 gets the label "07" in the section "fra-b". The layout is `roomy` if the columns are wide enough for
 * full names.
 */
export function computeLayout(columns, width) {
	const fixedWidths = narrowScreen.matches ? [16] : [LABEL_PX, NETWORKS_PX, UNPLACED_PX];
	const gap = narrowScreen.matches ? 4 : 12;
	const tracks = fixedWidths.map(px => `${px}px`), sections = [];
	const freeWidth = width - sum(fixedWidths, px => px), roomy = freeWidth / columns.length >= ROOMY_COLUMN_PX;
	// If a column stands for a whole group of nodes, such as "fra-b", sections use the names' prefixes ("fra").
	const sectionByPrefix = columns.some(({ heading }) => heading.fold && heading.name === heading.group);
	const places = columns.map(({ heading }) => {
		const name = sectionByPrefix ? heading.group.replace(/[-_.]?[^-_.]*$/, '') : heading.group;
		const shortName = stripPrefix(name, heading.name.replace(/ to .*/, '…'));

		if (sections.at(-1)?.name !== name) {
			if (sections.length > 0)
				tracks.push(`${gap}px`);
			sections.push({ name, track: tracks.length + 1, span: 0 });
		}
		sections.at(-1).span++;
		return { label: roomy ? heading.name : shortName, track: tracks.push('minmax(0, 1fr)') };
	});
	const columnWidth = (freeWidth - gap * (sections.length - 1)) / columns.length;
	const blockPx = roomy ? 13 : columnWidth >= 30 ? 11 : columnWidth >= 21 ? 9 : columnWidth >= 7 ? 6 : 4;

	for (const place of places)
		place.vertical = !roomy && place.label.length * CHARACTER_WIDTH_PX > columnWidth;
	return {
		places,
		sections: roomy && sections.length === 1 ? [] : sections,
		unplaced: { track: fixedWidths.length },
		template: tracks.join(' '),
		roomy,
		blockPx,
		// A cell with more tasks than this shows a bar.
		capacity: Math.min(48, Math.max(4, 3 * Math.floor(columnWidth / (blockPx + 2)))),
	};
}
