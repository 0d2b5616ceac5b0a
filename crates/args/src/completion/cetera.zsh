#compdef cetera
# Completes cetera in zsh.
_cetera() {
    local line last=${(Q)PREFIX}
    local -a lines found options
    [[ ${compstate[quote]} == \' ]] && last=$PREFIX
    local -x CETERA_COMPLETION_QUOTES=1
    lines=(${(f)"$("${(Q)words[1]}" __complete "${(@Q)words[2,CURRENT-1]}" "$last" 2>/dev/null)"})
    for line in "${(@)lines[1,-2]}"; do
        found+=("${${${line%%$'\t'*}//\\/\\\\}//:/\\:}${${line#*$'\t'}:+:${line#*$'\t'}}")
    done
    compset -P '-*='
    # The last line is :0 to complete file names, :4 not to, or :6 to add no space either.
    [[ ${lines[-1]} == :6 ]] && options=(-S '')
    if [[ ${lines[-1]} == :0 ]]; then
        _files
    else
        _describe 'cetera' found "${options[@]}"
    fi
}
if [[ ${funcstack[1]} == _cetera ]]; then
    _cetera "$@"
else
    compdef _cetera cetera
fi
