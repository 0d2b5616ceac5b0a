# Completes cetera in PowerShell.
Register-ArgumentCompleter -Native -CommandName cetera -ScriptBlock {
    param($word, $line, $cursor)
    $words = @($line.CommandElements | ForEach-Object { "$_" })
    # PowerShell drops empty arguments to native programs.
    if ($word -eq '') { $words += '""' }
    $program = $words[0]
    $rest = @($words | Select-Object -Skip 1)
    & $program __complete @rest 2>$null | Where-Object { -not $_.StartsWith(':') } | ForEach-Object {
        $name, $about = $_ -split "`t", 2
        if (-not $about) { $about = $name }
        [System.Management.Automation.CompletionResult]::new($name, $name, 'ParameterValue', $about)
    }
}
