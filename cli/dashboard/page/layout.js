// Lays out the columns of the board (the grid of services and nodes) for a given width.
import { formatPercent, stripPrefix, sum } from './text.js';

const LABEL_PX = 300; // the width of the column of service names
const NETWORKS_PX = 60; // the width of the column of network lines
const UNPLACED_PX = 36; // the width of the column for tasks that have no node
const ROOMY_COLUMN_PX = 72; // the minimum width of a column that shows a node's full name
const PERCENT_COLUMN_PX = 40; // the minimum width of a column whose figures have a percent sign
const LEGIBLE_COLUMN_PX = 15; // the minimum width of a column that has figures, and a label on a phone
const CHARACTER_WIDTH_PX = 7;

export const narrowScreen = matchMedia('(max-width: 760px)');

/**
 * Divides the columns into sections, and gives each column a label and a position in the CSS grid. For example, node
 * fra-b-07 gets the label "07" in the section "fra-b". The layout is `roomy` if the columns are wide enough for full
 * names.
 */
export function computeLayout(columns, width) {
	const fixedWidths = narrowScreen.matches ? [16] : [LABEL_PX, NETWORKS_PX, UNPLACED_PX];
	const sectionGapPx = narrowScreen.matches ? 4 : 12;
	const gridTracks = fixedWidths.map(px => `${px}px`), sections = [];
	const freeWidth = width - sum(fixedWidths, px => px), roomy = freeWidth / columns.length >= ROOMY_COLUMN_PX;
	// Each node belongs to a group: its zone, or a shared hostname prefix such as "fra-b". Normally each group gets
	// its own section. In a large cluster, however, a whole group may be folded into a single column. A section
	// then holds all the groups that share a shorter prefix, such as "fra".
	const useShorterPrefixes =
		columns.some(({ heading }) => heading.folded_range && heading.name === heading.group);
	const positions = columns.map(({ heading }) => {
		const sectionName = useShorterPrefixes ? heading.group.replace(/[-_.]?[^-_.]*$/, '') : heading.group;
		const shortName = stripPrefix(sectionName, heading.name.replace(/ to .*/, '…'));

		if (sections.at(-1)?.name !== sectionName) {
			if (sections.length > 0)
				gridTracks.push(`${sectionGapPx}px`);
			sections.push({ name: sectionName, gridColumn: gridTracks.length + 1, span: 0 });
		}
		sections.at(-1).span++;
		return { label: roomy ? heading.name : shortName, gridColumn: gridTracks.push('minmax(0, 1fr)') };
	});
	const columnWidth = (freeWidth - sectionGapPx * (sections.length - 1)) / columns.length;
	const taskBlockPx = roomy ? 13 : columnWidth >= 30 ? 11 : columnWidth >= 21 ? 9 : columnWidth >= 7 ? 6 : 4;

	for (const position of positions)
		position.vertical = !roomy && position.label.length * CHARACTER_WIDTH_PX > columnWidth;
	return {
		positions,
		sections: roomy && sections.length === 1 ? [] : sections,
		unplaced: { gridColumn: fixedWidths.length },
		template: gridTracks.join(' '),
		roomy,
		crowded: columnWidth < LEGIBLE_COLUMN_PX,
		formatFigure: fraction => columnWidth >= PERCENT_COLUMN_PX ? formatPercent(fraction)
			: String(Math.round(fraction * 100)),
		taskBlockPx,
		// A cell with more tasks than this shows a bar instead of one block per task.
		maxBlocks: Math.min(48, Math.max(4, 3 * Math.floor(columnWidth / (taskBlockPx + 2)))),
	};
}
