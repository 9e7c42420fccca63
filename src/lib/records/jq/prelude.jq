# The builtins that are written in terms of others.

def error($cause): $cause | error;
def debug(message): first((message | debug | empty), .);

def values: select(. != null);
def nulls: select(. == null);
def booleans: select(type == "boolean");
def numbers: select(type == "number");
def strings: select(type == "string");
def arrays: select(type == "array");
def objects: select(type == "object");
def iterables: select(type == "array" or type == "object");
def scalars: select(type != "array" and type != "object");
def isfinite: type == "number" and isinfinite == false;
def finites: select(isfinite);
def normals: select(isnormal);

# Each loop calls itself last, which takes no stack.
def repeat(f): def next: f, next; next;
def recurse(f): def next: ., (f | next); next;
def recurse(f; test): def next: ., (f | if test then next else empty end); next;
def while(test; f): def next: if test then ., (f | next) else empty end; next;
def until(test; f): def next: if test then . else f | next end; next;
def range(stop): range(0; stop);
def range($start; $stop; $step):
  $start | select($step != 0) | while(if $step > 0 then . < $stop else . > $stop end; . + $step);

def first: .[0];
def last: .[-1];
def nth($index): .[$index];
def last(f): reduce f as $output (null; $output);
def nth($index; f):
  if $index < 0 then error("nth doesn't support negative indices") end
  | first(foreach f as $output (-1; . + 1; select(. >= $index) | $output));
def skip($count; f):
  if $count < 0 then error("skip doesn't support negative count") end
  | foreach f as $output ($count; . - 1; select(. < 0) | $output);
def add(f): reduce f as $output (null; . + $output);
def isempty(f): first((f | false), true);
def any(f; test): first((f | select(test) | true), false);
def all(f; test): first((f | select(test | not) | false), true);
def any(test): any(.[]; test);
def all(test): all(.[]; test);
def any: any(.);
def all: all(.);
def IN(candidates): any(candidates == .; .);
def IN(f; candidates): any(f == candidates; .);
def in(container): . as $key | container | has($key);
def inside(whole): . as $part | whole | contains($part);

def sort_by(f): _sort(map([f]));
def group_by(f): _group(map([f]));
def min_by(f): _min(map([f]));
def max_by(f): _max(map([f]));
def unique_by(f): group_by(f) | map(first);
def unique: _group(.) | map(first);
def reverse: [.[range(length - 1; -1; -1)]];
def flatten: _flatten(-1);
def flatten($depth):
  if $depth < 0 then error("flatten depth must not be negative") end | _flatten($depth);
def indices($wanted):
  if type == "string" and ($wanted | type) == "string" then _indices($wanted)
  elif type == "array" and ($wanted | type) != "array" then .[[$wanted]]
  else .[$wanted]
  end;
def index($wanted): indices($wanted) | first;
def rindex($wanted): indices($wanted) | .[-1:][0];
def transpose: . as $rows | [range(map(length) | max // 0) as $column | $rows | map(.[$column])];
def combinations:
  def extend($rows):
    if length == ($rows | length) then . else (. + ($rows[length][] | [.])) | extend($rows) end;
  . as $rows | [] | extend($rows);
def combinations(count): . as $row | [range(count) | $row] | combinations;
def trimstr($affix): ltrimstr($affix) | rtrimstr($affix);
def split($pattern; flags): [splits($pattern; flags)];

def map_values(f): .[] |= f;
def with_entries(f): to_entries | map(f) | from_entries;
def walk(f):
  def visit: if type == "array" then [.[] | visit] elif type == "object" then .[] |= visit end | f;
  visit;
def paths: path(.[]? | ..);
def paths(test): path(.. | select(test)) | select(. != []);
def pick(f): . as $whole | reduce path(f) as $path (null; setpath($path; $whole | getpath($path)));
def INDEX(rows; key): reduce (rows | {(key | tostring): .}) as $entry ({}; . + $entry);
def INDEX(key): INDEX(.[]; key);
def JOIN($index; rows; key): rows | [., $index[key]];
def JOIN($index; rows; key; f): JOIN($index; rows; key) | f;
def JOIN($index; key): [JOIN($index; .[]; key)];

def tostream:
  def events($path):
    [path(.[]?)[]] as $keys
    | if $keys == [] then [$path, .]
      else ($keys[] as $key | .[$key] | events($path + [$key])), [$path + $keys[-1:]]
      end;
  events([]);
def fromstream(events):
  foreach events as $event ([null, false];
    (if .[1] then null else .[0] end) as $partial
    | if ($event | length) == 2 then [($partial | setpath($event[0]; $event[1])), $event[0] == []]
      else [$partial, ($event[0] | length) == 1]
      end;
    select(.[1])[0]);
def truncate_stream(events):
  . as $depth | null | events | select((.[0] | length) > $depth) | .[0] |= .[$depth:];

def todate: strftime("%Y-%m-%dT%H:%M:%SZ");
def fromdate: _iso8601 // (strptime("%Y-%m-%dT%H:%M:%SZ") | mktime);
def todateiso8601: todate;
def fromdateiso8601: fromdate;
