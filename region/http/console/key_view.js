// One key on all of its replicas. Replicas that hold the same are shown together.

/**
 * The API calls a hash a map, and a sorted set a zset.
 * @param {string} type
 */
const typeText = (type) => (type === "map" ? "hash" : type === "zset" ? "sorted set" : type);
/** @param {Written} written */
const writerText = (written) => (written.node ? `${written.region} (${written.node})` : written.region);

/** @param {Sibling} sibling @param {Child} label */
function siblingView(sibling, label) {
  return h(
    "div.sibling",
    null,
    h("p.small", null, label, h("span.muted", null, `${writerText(sibling)} \u00b7 ${timeText(sibling.wall_ms)}`)),
    valueView(sibling.value, sibling.value_bytes),
  );
}

/** @param {KeyVersion} version @returns {Child} */
function stringView(version) {
  // Concurrent HyperLogLogs read as their union, so none of them is a winning value.
  if (version.hyperloglog_count !== undefined)
    return [
      h("p", null, `A HyperLogLog of about ${plural(version.hyperloglog_count, "distinct element")}.`),
      version.siblings.length > 1 && version.siblings.map((sibling) => siblingView(sibling, badge("Concurrent write"))),
    ];
  // A counter's value is its winning sibling plus its totals. A plain string's value is the winning sibling.
  const isCounter = version.totals.length > 0;
  return [
    version.error && notice("failure", capital(version.error) + "."),
    isCounter && version.value !== undefined && valueView(version.value, version.value_bytes),
    version.siblings.map((sibling, index) =>
      siblingView(
        sibling,
        index
          ? badge("Sibling", "warning")
          : version.siblings.length > 1
            ? badge("Winning value", "ok")
            : isCounter && badge("Set to"),
      ),
    ),
    isCounter &&
      table(
        ["Increments in", "#Total", "#Deleted"],
        version.totals.map((total) => [writerText(total), total.sum, total.baseline || "0"]),
      ),
  ];
}

/** @param {Bytes} name @param {number | undefined} size @param {string} what @returns {Child} */
const itemName = (name, size, what) => [
  nameView(name, what),
  !!size && h("span.muted", null, `\u2026 (${sizeText(size)})`),
];
/** @param {number} shown @param {number} count @param {string} noun @param {boolean | undefined} more */
const itemsTitle = (shown, count, noun, more) =>
  h("h4", null, (more ? `${shown} of at least ` : shown < count ? `${shown} of ` : "") + plural(count, noun));

/** @param {KeyVersion["elements"]} items */
const listView = (items) =>
  h(
    "div.fields",
    null,
    table(
      ["#Index", "Item"],
      items.map((item, index) => [String(index), valueView(item.element, item.element_bytes)]),
    ),
  );

/** @param {KeyVersion["fields"]} members */
function byScore(members) {
  const scores = members.map((member) => ({ member, score: Number(String(member.value).replace("inf", "Infinity")) }));
  return scores.sort((a, b) => (a.score < b.score ? -1 : a.score > b.score ? 1 : 0)).map(({ member }) => member);
}

/**
 * A node reports the items of a list as elements, and the members of a sorted set as fields.
 * @param {KeyVersion} version @returns {Child}
 */
function itemsView({ type, elements, element_count, fields, field_count, more_items }) {
  const isList = type === "list",
    hasScores = type === "zset",
    noun = hasScores ? "member" : "field";
  return [
    element_count > 0 && [
      itemsTitle(elements.length, element_count, isList ? "item" : "member", more_items),
      isList
        ? listView(elements)
        : h(
            "ul.members",
            null,
            elements.map((item) => h("li", null, itemName(item.element, item.element_bytes, "member"))),
          ),
    ],
    field_count > 0 && [
      itemsTitle(fields.length, field_count, noun, more_items),
      hasScores &&
        (more_items || fields.length < field_count) &&
        h("p.small.muted", null, "These members are a sample, and not those with the lowest scores."),
      h(
        "div.fields",
        null,
        table(
          hasScores ? ["Member", "Score"] : ["Field", "Value"],
          (hasScores ? byScore(fields) : fields).map((item) => [
            itemName(item.field, item.field_bytes, noun),
            [
              item.value !== undefined && valueView(item.value, item.value_bytes),
              !!item.expires_ms && h("p.small.muted", null, ttlText(item.expires_ms)),
              item.siblings.slice(1).map((sibling) => siblingView(sibling, badge("Sibling", "warning"))),
            ],
          ]),
        ),
      ),
    ],
  ];
}

/**
 * A node reports the entries of a stream as elements, and its consumer groups as fields.
 * @param {KeyVersion} version @returns {Child}
 */
function streamView({ elements, element_count, fields, more_items }) {
  const entries = elements.map((entry) => [valueView(entry.element, entry.element_bytes)]),
    groups = fields.map((group) => [
      itemName(group.field, group.field_bytes, "group"),
      group.siblings.map((sibling) => valueView(sibling.value, sibling.value_bytes)),
    ]),
    part = more_items ? `${entries.length} of at least ` : entries.length < element_count ? `${entries.length} of ` : "";
  return [
    h("h4", null, `${part}${element_count} ${element_count === 1 ? "entry" : "entries"}`),
    entries.length > 0 && h("div.fields", null, table(["ID, fields and values"], entries)),
    groups.length > 0 && h("div.fields", null, table(["Consumer group", "Position"], groups)),
    h("p.small.muted", null, "Entries are listed region by region. Consumers and pending entries are not compared."),
  ];
}

/** @param {number | undefined} expires */
function ttlText(expires) {
  if (!expires) return "no TTL";
  return expires > Date.now()
    ? `expires in ${durationText(expires - Date.now())}, at ${timeText(expires)}`
    : `expired at ${timeText(expires)}`;
}

/** @param {Replica} replica */
function replicaBadge({ node, committed, coordinates }) {
  return h(
    coordinates ? "span.badge.coordinator" : "span.badge.note",
    { title: coordinates && "The coordinator of its region" },
    node,
    !committed && " (uncommitted)",
  );
}

/** @param {KeyVersion} version */
function versionView(version) {
  const exists = version.type !== "none";
  return h(
    "section.version",
    null,
    h(
      "h3",
      null,
      version.type === "string" && version.totals.length
        ? "Counter"
        : exists
          ? capital(typeText(version.type))
          : "No such key",
      exists && h("span.muted", null, ttlText(version.expires_ms)),
    ),
    h(
      "p.replicas",
      null,
      h("span.small.muted", null, `on ${plural(version.replicas.length, "replica")}`),
      version.replicas.map(replicaBadge),
      version.replicas.some((replica) => replica.coordinates) && h("span.small.muted", null, "coordinators in bold"),
    ),
    stringView(version),
    version.type === "stream" ? streamView(version) : itemsView(version),
    version.fences && h("p.small.muted", null, "A recent delete has left a fence, which hides concurrent writes."),
    (version.fenced_values || []).map((hidden) => siblingView(hidden, [badge("Hidden by a delete", "failure")])),
    version.journal.length > 0 && h("h4", null, "Conflict journal"),
    version.journal.map((lost) =>
      siblingView(lost, [
        badge("Overwritten", "failure"),
        lost.field !== undefined && h("span", null, "in ", nameView(lost.field, "field")),
      ]),
    ),
  );
}

/** @param {Inspection} inspection */
function agreementView({ versions, missing, all_items }) {
  if (versions.length > 1)
    return notice(
      "warning",
      `The replicas hold ${versions.length} versions. That is normal while a write is on its way or a link is down.`,
    );
  if (!versions.length) return notice("failure", "No replica has answered.");
  const count = versions[0].replicas.length,
    scope = all_items ? "" : " in the items that are listed, and in the count that is shown";
  if (count === 1) return null;
  return notice(
    "ok",
    missing.length
      ? `The ${count} replicas that answered agree${scope}.`
      : `${count === 2 ? "Both" : `All ${count}`} replicas agree${scope}.`,
  );
}

/** @param {Inspection} inspection */
function inspectionView(inspection) {
  const reasons = [...new Set(inspection.missing.map((replica) => replica.why))];
  return h(
    "div.body",
    null,
    agreementView(inspection),
    reasons.length > 0 &&
      notice(
        "warning",
        reasons.map((why) =>
          h(
            "p",
            null,
            `${inspection.missing
              .filter((replica) => replica.why === why)
              .map((replica) => replica.node)
              .join(", ")}: ${why}`,
          ),
        ),
      ),
    inspection.versions.map(versionView),
  );
}
