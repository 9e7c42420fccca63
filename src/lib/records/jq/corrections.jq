# Replacements for jaq's filters that silently give other results than jq's.

# jaq reads any number of JSON values from the string: none from "", and two from "1 234".
def tonumber:
  if isnumber then .
  else
    [strings | try fromjson catch null] as $values
    | if ($values | length) == 1 and ($values[0] | isnumber) then $values[0]
      else error("cannot parse \(tojson) as a number")
      end
  end;

# jaq writes null as "null".
def join($separator):
  [.[] | if . == null then "" else tostring end]
  | reduce .[1:][] as $item (.[0] // ""; . + $separator + $item);

# jaq deletes one path after the other, so that later indexes have shifted. It also fails below
# null, and moves an object's last member into the gap.
def delpaths($paths):
  # Gives each existing element that the path selects, with indexes that count from the start.
  def resolve($path):
    if $path == [] then []
    elif . == null then empty
    else
      $path[0] as $step
      | if isarray and (($step | isnumber) or ($path | length) == 1) then
          ([range(length)][$step] | if isarray then .[] else values end) as $index
          | [$index] + (.[$index] | resolve($path[1:]))
        elif isobject and (has($step) | not) then empty
        else [$step] + (.[$step] | resolve($path[1:]))
        end
    end;
  def delete($path):
    if $path == [] then null
    elif ($path | length) > 1 then .[$path[0]] |= delete($path[1:])
    elif isobject then with_entries(select(.key != $path[0]))
    else .[$path[0]] |= empty
    end;
  # In descending order, no deletion moves an element that is deleted later.
  reduce ([resolve($paths[])] | unique | reverse[]) as $path (.; delete($path));

def del(f): delpaths([path(f)]);
