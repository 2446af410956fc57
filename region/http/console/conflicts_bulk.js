// Resolves all open conflicts that the screen's filter selects, as `atoll conflicts resolve --prefix` does.

const SETTLED_AT_ONCE = 4;

/** @param {string} prefix */
async function listToSettle(prefix) {
  /** @type {Conflict[]} */
  const all = [];
  /** @type {string | null} */
  let cursor = null;
  do {
    /** @type {ConflictPage} */
    const page = await call("v1/conflicts", {
      prefix: parseEscaped(prefix),
      state: "open",
      settle: "true",
      limit: "1000",
      cursor,
    });
    if (!page.complete) throw new CallError(503, "The region is still building its index of conflicts.");
    for (const conflict of page.conflicts) all.push({ ...conflict, value: "", shown: "" });
    cursor = page.cursor;
    toast(`Found ${plural(all.length, "open conflict")}.`);
  } while (cursor);
  return all;
}

/**
 * Returns the calls that settle one place, which are none if the preferred region has written none of its values.
 * @param {Conflict[]} group @param {string} preferred
 * @returns {{conflict: Conflict, keep: string, count: number}[]}
 */
function settlementsOf(group, preferred) {
  const winner = group[0].shown_region;
  const [own] = group.filter(({ region }) => region === preferred).sort((a, b) => (b.time_ms || 0) - (a.time_ms || 0));
  if (own && winner !== preferred) return [{ conflict: own, keep: "loser", count: group.length }];
  if (preferred && winner && winner !== preferred) return [];
  return group.map((conflict) => ({ conflict, keep: "winner", count: 1 }));
}

/**
 * A conflict that has had a write since the listing is refused, and stays. The run ends with its dialog.
 * @param {Conflict[]} conflicts @param {string} preferred @param {Element} progress
 */
async function settleConflicts(conflicts, preferred, progress) {
  const waiting = groupConflicts(conflicts).map(([, group]) => settlementsOf(group, preferred));
  let resolved = 0,
    refusal = "";
  const work = async () => {
    for (let steps = waiting.pop(); steps && progress.closest("dialog[open]"); steps = waiting.pop()) {
      for (const { conflict, keep, count } of steps) {
        try {
          await call(
            `v1/conflicts/${encodeURIComponent(conflict.id)}/settle`,
            { database: String(conflict.database) },
            { method: "POST", body: JSON.stringify({ keep, seen: conflict.seen }) },
          );
          resolved += count;
        } catch (error) {
          if (!(error instanceof CallError) || ![400, 403, 404, 409, 413].includes(error.status)) {
            waiting.length = 0;
            throw error;
          }
          refusal = " One refusal was: " + error.message;
        }
      }
      progress.textContent = `Resolved ${countText(resolved)} of ${countText(conflicts.length)}.`;
    }
  };
  try {
    await Promise.all(Array.from({ length: SETTLED_AT_ONCE }, work));
  } finally {
    conflictList.clear();
    listConflicts();
  }
  toast(`Resolved ${countText(resolved)} of ${plural(conflicts.length, "conflict")}.${refusal}`);
}

/** @param {string} prefix */
async function askToSettle(prefix) {
  /** @type {Conflict[]} */
  let conflicts;
  try {
    conflicts = await listToSettle(prefix);
  } catch (error) {
    return toast(/** @type {Error} */ (error).message);
  }
  if (!conflicts.length) return;
  /** @type {Map<string, number>} */
  const byType = new Map();
  for (const { type } of conflicts) byType.set(type, (byType.get(type) || 0) + 1);
  const regions = new Set(conflicts.flatMap(({ region, shown_region }) => [region, shown_region || region]));
  const choice = { prefer: "" },
    progress = h("p", { role: "status" });
  /** @type {[string, string][]} */
  const preferences = [...regions].sort().map((region) => [region, `The values of ${region}`]);
  confirmAction({
    title: `Resolve ${plural(conflicts.length, "open conflict")}?`,
    verb: "Resolve",
    action: () => settleConflicts(conflicts, choice.prefer, progress),
    body: [
      table(
        ["Type", "#Conflicts"],
        [...byType].sort().map(([type, count]) => [type, countText(count)]),
      ),
      field(
        "Values to keep",
        select(choice, "prefer", [["", "The winning values"], ...preferences], () => {}),
      ),
      h("p.muted", null, "All other values go to the conflict journal, from where you can restore them. ", LATER_VALUES),
      progress,
    ],
  });
}
