# Prints every public path in a crate's rustdoc JSON, including those of #[doc(hidden)] items.
.index as $index
| def item: $index[tostring] // empty;
  def public: item | select(.visibility == "public");
  def members: .inner | (
      (.module.items[]? | public),
      (.enum.variants[]?, .trait.items[]?, (.variant.kind | objects | .struct.fields[]?) | item),
      (.struct.kind | objects | .plain.fields[]?, .tuple[]? | public),
      ((.struct, .enum).impls[]? | item.inner.impl | select(.trait == null).items[] | public));
  # $outer has the enclosing items, because re-exports may form a cycle.
  def below($path; $outer):
      select(.id | IN($outer[]) | not) | ($outer + [.id]) as $outer | members
      | .inner.use as $use
      | (if $use.is_glob then $path else "\($path)::\($use.name // .name)" end) as $path
      | $path, (if $use then $use.id | item else . end | below($path; $outer));
  .root | item | below(.name; [])
