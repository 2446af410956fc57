// hooks.py appends this script to the theme's search worker. By itself, the theme lets one word of a heading outweigh
// all other words, prefers "busybox" to "busy", and does not find "evicts" for "eviction".
{
  const { lunr } = self;
  const HEADING_BOOST = 3;
  const PREFIX_BOOST = 0.05;
  const CHANGELOG_BOOST = 0.3; // The changelog mentions every subject, but explains none.
  const stem = (word) => lunr.stemmer(new lunr.Token(word)).toString();

  const { field } = lunr.Builder.prototype;
  lunr.Builder.prototype.field = function (name, options) {
    if (name !== "title") return field.call(this, name, options);
    this.pipeline.reset();
    this.pipeline.add(lunr.trimmer, lunr.stopWordFilter, lunr.stemmer);
    return field.call(this, name, { ...options, boost: HEADING_BOOST });
  };

  lunr.Index.prototype.search = function (text) {
    const words = text.toLowerCase().match(/\w+(?:[.']\w+)*/g) ?? [];
    const results = this.query((query) => {
      query.term(words.map(stem));
      // The reader may still be typing the last word.
      query.term(words.at(-1), { wildcard: lunr.Query.wildcard.TRAILING, boost: PREFIX_BOOST });
    });
    // The theme calls a word missing unless the match lists it as it was typed.
    for (const { matchData: { metadata } } of results) {
      for (const word of words) if (metadata[stem(word)]) metadata[word] ??= {};
    }
    for (const result of results) if (result.ref.startsWith("CHANGELOG")) result.score *= CHANGELOG_BOOST;
    return results;
  };
}
