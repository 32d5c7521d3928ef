// Computes the positions and headings of the board's columns for a given width.
import { stripPrefix, sum } from './text.js';

// LABEL_PX, NETWORKS_PX and UNPLACED_PX are the widths of the three fixed columns, which show the service names, the
// network lines, and the tasks that have no node.
const LABEL_PX = 300, NETWORKS_PX = 60, UNPLACED_PX = 36, CHARACTER_WIDTH_PX = 7, ROOMY_COLUMN_PX = 72;

export const narrowScreen = matchMedia('(max-width: 760px)');

/**
 * Groups the columns into sections, and gives each column a label and a position in the CSS grid. For example, node
 * fra-b-07 gets the label "07" in the section "fra-b". The layout is `roomy` if the columns are wide enough for full
 * names.
 */
export function computeLayout(columns, width) {
	const fixedWidths = narrowScreen.matches ? [16] : [LABEL_PX, NETWORKS_PX, UNPLACED_PX];
	const gap = narrowScreen.matches ? 4 : 12;
	const tracks = fixedWidths.map(px => `${px}px`), sections = [];
	const freeWidth = width - sum(fixedWidths, px => px), roomy = freeWidth / columns.length >= ROOMY_COLUMN_PX;
	// `heading.fold` marks a column that stands for several nodes. If a column stands for a whole group, such as
	// "fra-b", the sections are named after the groups' prefixes, such as "fra".
	const sectionByPrefix = columns.some(({ heading }) => heading.fold && heading.name === heading.group);
	const positions = columns.map(({ heading }) => {
		const name = sectionByPrefix ? heading.group.replace(/[-_.]?[^-_.]*$/, '') : heading.group;
		const shortName = stripPrefix(name, heading.name.replace(/ to .*/, '…'));

		if (sections.at(-1)?.name !== name) {
			if (sections.length > 0)
				tracks.push(`${gap}px`);
			sections.push({ name, gridColumn: tracks.length + 1, span: 0 });
		}
		sections.at(-1).span++;
		return { label: roomy ? heading.name : shortName, gridColumn: tracks.push('minmax(0, 1fr)') };
	});
	const columnWidth = (freeWidth - gap * (sections.length - 1)) / columns.length;
	const blockPx = roomy ? 13 : columnWidth >= 30 ? 11 : columnWidth >= 21 ? 9 : columnWidth >= 7 ? 6 : 4;

	for (const position of positions)
		position.vertical = !roomy && position.label.length * CHARACTER_WIDTH_PX > columnWidth;
	return {
		positions,
		sections: roomy && sections.length === 1 ? [] : sections,
		unplaced: { gridColumn: fixedWidths.length },
		template: tracks.join(' '),
		roomy,
		blockPx,
		// A cell with more tasks than this shows a bar instead of one block per task.
		maxBlocks: Math.min(48, Math.max(4, 3 * Math.floor(columnWidth / (blockPx + 2)))),
	};
}
